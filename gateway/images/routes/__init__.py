"""The routes of stored images and their renditions."""
