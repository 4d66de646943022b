// docs/guides/nextjs.md says how to run this. The source needs the picture sample.jpg.

import Image from "next/image"
import imported from "../public/hero.jpg"

export default function Page() {
  return (
    <main>
      <Image src="sample.jpg" alt="A lake" width={600} height={400} loading="eager" />
      <Image src="sample.jpg?ar=1:1" alt="The lake in a square" width={256} height={256} />
      <Image src="/hero.jpg" alt="A file in public/" width={300} height={200} />
      <Image src={imported} alt="An imported file" width={300} />
    </main>
  )
}
