"""Reads an export, and gives its images back what they had."""
