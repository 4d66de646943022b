"""Draws SVG files with resvg, and cleans them.

Both begin with a document that refers to nothing outside itself.
"""
