"""Carries a picture's authors, copyright, credit line, licence and source type over to its results, for KEEP_COPYRIGHT.

No metadata are copied: the texts are read, and written anew. So nothing else, such as a position, can come along.
"""
