"""The route of the events, and its stream."""
