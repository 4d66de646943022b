"""Reads what a file says about itself, for an image's `embedded` and for KEEP_COPYRIGHT.

Only the fields in `texts.Field` are ever read, and a position if it is asked for. No metadata are copied into a result:
its credit is written anew. So nothing else, such as a position, can come along.
"""
