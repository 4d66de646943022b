"""Cloudinary's API, translated onto our own use cases.

A public id is an image key below a source's key prefix.
"""
