import { mkdirSync, readFileSync, readdirSync, writeFileSync } from 'node:fs'

/** Stands in for a payment service. It keeps one file for each idempotency key. */
export const payments = {
  withdraw(account: number, amount: number, options: { idempotencyKey: string }): void {
    mkdirSync(`account-${account}`, { recursive: true })
    writeFileSync(`account-${account}/key-${encodeURIComponent(options.idempotencyKey)}`, String(amount))
  },
  balance(account: number): number {
    const amountOf = (file: string) => Number(readFileSync(`account-${account}/${file}`, 'utf8'))
    return readdirSync(`account-${account}`).reduce((balance, file) => balance - amountOf(file), 100)
  },
}
