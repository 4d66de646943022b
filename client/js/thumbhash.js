// Draws a ThumbHash: a blurred picture in about 25 bytes. The format is described at https://github.com/evanw/thumbhash.
// A hash has the factors of a discrete cosine transform for lightness (l), two colours (p, q) and opacity (a).

const SIDE = 8
const WAVES = Array.from({ length: 7 }, (_, n) => Array.from({ length: SIDE }, (_, at) => Math.cos((Math.PI / SIDE) * (at + 0.5) * n)))

export function drawThumbHash(canvas, text) {
  const hash = Uint8Array.from(atob(text), (char) => char.charCodeAt(0))
  const head = hash[0] | (hash[1] << 8) | (hash[2] << 16)
  const more = hash[3] | (hash[4] << 8)
  const hasAlpha = head >> 23
  const isLandscape = more >> 15
  const long = hasAlpha ? 5 : 7
  const short = Math.max(3, more & 7)
  const [across, down] = isLandscape ? [long, short] : [short, long]

  // Each factor has four bits.
  let at = (hasAlpha ? 6 : 5) * 2
  const channel = (mean, scale, nx, ny) => {
    const factors = [[0, 0, mean]]
    for (let y = 0; y < ny; y++) {
      for (let x = y ? 0 : 1; x * ny < nx * (ny - y); x++, at++) {
        const bits = (hash[at >> 1] >> (4 * (at & 1))) & 15
        factors.push([x, y, 2 * (bits / 7.5 - 1) * scale])
      }
    }
    return factors
  }
  const l = channel((head & 63) / 63, ((head >> 18) & 31) / 31, across, down)
  const p = channel(((head >> 6) & 63) / 31.5 - 1, (((more >> 3) & 63) / 63) * 1.25, 3, 3)
  const q = channel(((head >> 12) & 63) / 31.5 - 1, (((more >> 9) & 63) / 63) * 1.25, 3, 3)
  const a = hasAlpha ? channel((hash[5] & 15) / 15, (hash[5] >> 4) / 15, 5, 5) : [[0, 0, 1]]

  const pixels = new ImageData(SIDE, SIDE)
  for (let i = 0; i < SIDE * SIDE; i++) {
    const [x, y] = [i % SIDE, Math.floor(i / SIDE)]
    const value = (factors) => factors.reduce((sum, [nx, ny, factor]) => sum + factor * WAVES[nx][x] * WAVES[ny][y], 0)
    const [light, yellow, red] = [l, p, q].map(value)
    const blue = light - (2 / 3) * yellow
    const r = (3 * light - blue + red) / 2
    pixels.data.set([r, r - red, blue, value(a)].map((part) => part * 255), i * 4)
  }
  canvas.width = canvas.height = SIDE
  canvas.getContext("2d").putImageData(pixels, 0, 0)
}
