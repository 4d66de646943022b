# The only release that has to run beside this version.
LAST_RELEASE = "3cfb9020"  # 1.39.0
