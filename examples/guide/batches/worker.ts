import { Worker, batched } from 'magne-actors'

/** Stands in for a real model. Like many, it fails for the whole array if one text is invalid. */
const model = {
  async encode(texts: string[]): Promise<number[][]> {
    if (texts.includes('')) throw new RangeError('a text is empty')
    return texts.map((text) => [text.length, 0.5 / text.length])
  },
}

const worker = new Worker({ concurrency: 128 })
const encode = batched(64, (texts: string[]) => model.encode(texts))
worker.task('embed', (text: string): Promise<number[]> => encode(text), { retry: 1 })

await worker.run()
