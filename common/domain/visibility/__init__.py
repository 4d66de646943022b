"""Decides who may see a picture, and what stays hidden in it. No other code decides either.

- A step says what it hides (`Step.hides`).
- hiding.py says what follows from that for a rendition and for an image.
- uncovering.py says whether other steps would show it again.
- closing.py says which files a path remembers, so that nothing shows them there again.
- missed_areas.py refuses an area that would hide nothing.
- viewers.py says what a viewer may get. Every way by which a picture leaves the service asks its `view_of`.
"""
