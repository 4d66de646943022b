"""Managing webhooks.

Workers send the events: see worker/webhooks/.
"""
