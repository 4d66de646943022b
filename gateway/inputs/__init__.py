"""Reads and checks what clients send. Several routes share each module."""
