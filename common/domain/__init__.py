"""The service's types and rules, in a folder for each subject.

No I/O.
"""
