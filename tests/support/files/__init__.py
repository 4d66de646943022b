"""Files of each format, whole and broken."""
