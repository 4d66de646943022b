LAST_RELEASE = "2093eca7"
LAST_RELEASE_VERSION = "2.1.0"
# 1.57.0, from which the tests of the major upgrade start.
LAST_RELEASE_OF_1 = "8840eb10"
