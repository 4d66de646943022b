# The only release that has to run beside this version.
LAST_RELEASE = "56e013d7"  # 1.48.0
