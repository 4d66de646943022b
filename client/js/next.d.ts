export interface LoaderOptions {
  /** The source's origin, as in `https://www.example.com/media/`. A `src` that begins with it is shown through the source. */
  origin?: string | URL
  /** The source's parameters for every picture, as in `{ q: 60 }`. Null leaves out a default, such as `auto`. */
  parameters?: Record<string, string | number | boolean | null | undefined>
}

/**
 * Returns a loader for `next/image`. The source must be public.
 * `url` is what its URLs begin with, as in `http://localhost:3000/s/photos`, or the address of its own `host`.
 */
export function createLoader(url: string | URL, options?: LoaderOptions): (image: { src: string; width: number; quality?: number }) => string
