"""The rights of the programs on each service.

It is a package so that an installed `image-processor accounts` finds them.
"""
