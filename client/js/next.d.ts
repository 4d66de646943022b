export interface LoaderOptions {
  /** The source's origin, as in `https://www.example.com/media/`. A `src` that begins with it is shown through the source. */
  origin?: string | URL
  /** The source's parameters for every picture, as in `{ q: 60 }`. Null leaves out a default, such as `auto`. */
  parameters?: Record<string, string | number | boolean | null | undefined>
  /**
   * Beginnings of a `src`, each with the address that replaces it: `{ "/": "http://localhost:3000/s/site" }`. The longest wins, and null leaves its files as they are.
   * Imported files need a prefix with `/_next/`. Without the prefix `/`, `/a.jpg` is a path in the source at `url`.
   */
  prefixes?: Record<string, string | URL | null>
}

export type Loader = (image: { src: string; width: number; quality?: number }) => string

/**
 * Returns a loader for `next/image`. The source must be public.
 * `url` is what its URLs begin with, as in `http://localhost:3000/s/photos`, or the address of its own `host`.
 */
export function createLoader(url: string | URL, options?: LoaderOptions): Loader
/** Returns a loader that resizes only what `prefixes` maps. The sources must be public. */
export function createLoader(options: Pick<LoaderOptions, "parameters"> & Required<Pick<LoaderOptions, "prefixes">>): Loader
