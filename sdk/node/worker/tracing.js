'use strict'
// Runs tasks in the OpenTelemetry trace context of their jobs.
const { setTimeout: sleep } = require('node:timers/promises')
const { FLUSH, OPENTELEMETRY } = require('./constants')

/** @type {typeof import('@opentelemetry/api') | null | undefined} */
let tracingApi // null if it cannot be loaded

/** Returns OpenTelemetry's API if the program has registered a tracer provider. */
function openTelemetry() {
  if (tracingApi !== undefined || !(/** @type {any} */ (globalThis)[OPENTELEMETRY]?.trace)) return tracingApi
  try {
    tracingApi = require('@opentelemetry/api')
  } catch {
    tracingApi = null
    process.emitWarning(
      'jobs are not traced, because magne-actors cannot load @opentelemetry/api: add it to your dependencies',
      'MagneActorsWarning',
    )
  }
  return tracingApi
}

/**
 * Calls run in the trace context of a job's W3C headers.
 * @template T
 * @param {Record<string, string>} headers
 * @param {() => T} run
 */
function inTrace({ traceparent = '', tracestate, baggage }, run) {
  const api = openTelemetry()
  if (!api) return run()
  const context = api.propagation.extract(api.ROOT_CONTEXT, { baggage })
  // The program's propagator may have another format, and the instance writes only this one.
  const [, traceId = '', spanId = '', flags] =
    /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})/.exec(traceparent) ?? []
  const parent = {
    traceId,
    spanId,
    traceFlags: parseInt(flags, 16),
    isRemote: true,
    traceState: tracestate ? api.createTraceState(tracestate) : undefined,
  }
  return api.context.with(api.isSpanContextValid(parent) ? api.trace.setSpanContext(context, parent) : context, run)
}

/** Exports the program's remaining spans, which process.exit would drop. */
async function flushSpans() {
  /** @type {any} */
  const proxy = openTelemetry()?.trace.getTracerProvider()
  const flushed = (proxy?.getDelegate?.() ?? proxy)?.forceFlush?.()
  if (flushed) {
    await Promise.race([flushed, sleep(FLUSH)]).catch((e) => console.warn('the last spans were not exported: %s', e))
  }
}

module.exports = { flushSpans, inTrace, openTelemetry }
