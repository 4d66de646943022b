# The only release that has to run beside this version.
LAST_RELEASE = "dc1a941c"  # 1.31.0
