"""Reads lists of pictures: tables, plain URLs and Cloudinary's assets."""
