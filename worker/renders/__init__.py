"""Renders for gateways that wait, and how they share the render processes with jobs."""
