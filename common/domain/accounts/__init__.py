"""Who calls, and what is recorded about that: principals, API keys, tickets, the audit trail and erasures."""
