"""The use cases that both programs run.

The others live with their feature, in gateway/, worker/ or cli/.
"""
