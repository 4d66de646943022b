"""Encodes bright colours in PQ or HLG.

Source: ITU-R BT.2100, tables 4 and 5.
"""

import numpy as np
from PIL import Image

SUNLIT = Image.fromarray(np.array([[(110, 160, 235), (230, 160, 90)], [(255, 120, 30), (255, 255, 255)]], np.uint8))


def hdr_signal(curve, white):
    """Returns SUNLIT in BT.2020.

    `curve`: 16 for PQ, 18 for HLG. `white` is in cd/m².
    """
    # ITU-R BT.2087
    to_bt2020 = np.array([(0.6274, 0.3293, 0.0433), (0.0691, 0.9195, 0.0114), (0.0164, 0.0880, 0.8956)])
    light = white * ((np.asarray(SUNLIT) / 255 + 0.055) / 1.055) ** 2.4 @ to_bt2020.T
    if curve == 16:
        power = (light / 10_000) ** 0.1593018
        signal = ((0.8359375 + 18.8515625 * power) / (1 + 18.6875 * power)) ** 78.84375
    else:
        scene = light / 1000 / (light / 1000 @ (0.2627, 0.6780, 0.0593))[..., None] ** (1 / 6)
        signal = np.where(scene <= 1 / 12, np.sqrt(3 * scene), 0.178833 * np.log(abs(12 * scene - 0.284669)) + 0.559911)
    return Image.fromarray((255 * signal).round().astype(np.uint8)).resize((192, 128), Image.Resampling.NEAREST)
