"""Previews: a processing's result, which isn't stored."""
