#!/bin/sh
# Removes x265, the HEIC encoder under the GPL, from an installed pillow-heif. The service only decodes HEIC. Needs cc and nm.
#   remove-x265.sh SITE_PACKAGES
# libheif doesn't load without a library of that name. So a small one takes its place, whose functions answer "no encoder" (NULL).
set -eu
cd "$1/pillow_heif.libs"
library=$(ls libx265*)
functions=$(nm --dynamic --undefined-only libheif* | grep -o 'x265_.*')
if echo "$functions" | grep -vxE 'x265_(api_get_[0-9]+|cleanup)' >&2; then
    echo "libheif now needs these parts of x265 too. Check that it can decode without them, and add them to $0." >&2
    exit 1
fi
rm "$library"
echo "$functions" | sed 's/.*/void *&(void) { return 0; }/' | cc -shared -fPIC -x c -Wl,-soname,"$library" -o "$library" -
