"""Events, as a stream or as pages: what became final or was deleted."""
