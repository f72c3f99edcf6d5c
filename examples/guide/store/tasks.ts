import { define } from 'magne-actors'

export const exportCsv = define<[month: string]>('export').returns<string>()
export const reindex = define<[{ product: number }]>('reindex').returns<string>()
export const scan = define<[library: string]>('scan').returns<string>()
export const remind = define<[text: string]>('remind').returns<string>()
export const charge = define<[order: number]>('charge').returns<string>()
