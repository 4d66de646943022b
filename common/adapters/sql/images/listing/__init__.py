"""Lists and searches images."""
