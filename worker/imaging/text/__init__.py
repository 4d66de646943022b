"""Draws the step `text`.

HarfBuzz turns characters into outlines, and resvg fills them. So resvg never sees the characters.
"""
