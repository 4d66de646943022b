"""Images, renditions, processings, links, events and webhooks.

No I/O.
"""
