// sharp with its defaults, spoken to like vips_encoder.py. Its time includes reading the source.
import { createRequire } from 'node:module';
import { createInterface } from 'node:readline';

const sharp = createRequire(`${process.env.SHARP_HOME}/`)('sharp');
sharp.concurrency(1);
sharp.cache(false);

console.log(sharp.versions.sharp);
for await (const line of createInterface({ input: process.stdin })) {
  const [source, target, quality] = JSON.parse(line);
  const before = process.cpuUsage();
  await sharp(source, { animated: true }).toFormat(target.split('.').pop(), quality ? { quality } : {}).toFile(target);
  const used = process.cpuUsage(before);
  console.log(`${(used.user + used.system) / 1000}`);
}
