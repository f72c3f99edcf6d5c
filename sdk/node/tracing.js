'use strict'
// Creates the OpenTelemetry span for sending a job. It matches the Go package internal/spans.
const { Unknown } = require('./job')
const { VERSION } = require('./worker/constants')
const { openTelemetry } = require('./worker/tracing')

/** The span `send QUEUE`. It does nothing unless the application has registered OpenTelemetry. */
class SendSpan {
  /** @type {Record<string, string>} */ headers = {} // the span's W3C trace context
  #api = openTelemetry()
  #span
  #context

  /** @param {import('./job').Job} job */
  constructor({ id, task, options: { queue } }) {
    const api = this.#api
    if (!api) return
    const attributes = {
      'messaging.system': 'rabbitmq',
      'messaging.operation.name': 'send',
      'messaging.operation.type': 'send',
      'messaging.destination.name': queue,
      'messaging.rabbitmq.destination.routing_key': queue,
      'messaging.message.id': id,
      'magne.task': task,
    }
    this.#span = api.trace
      .getTracer('magne-actors', VERSION)
      .startSpan(`send ${queue}`, { kind: api.SpanKind.PRODUCER, attributes })
    this.#context = api.trace.setSpan(api.context.active(), this.#span)
    /** @type {Record<string, string>} */
    const injected = {}
    api.propagation.inject(this.#context, injected)
    if (injected.baggage) this.headers.baggage = injected.baggage
    // The application's propagator may have another format, and the instance reads only this one.
    const span = this.#span.spanContext()
    if (!api.isSpanContextValid(span)) return
    this.headers.traceparent = `00-${span.traceId}-${span.spanId}-0${span.traceFlags & 1}`
    const state = span.traceState?.serialize()
    if (state) this.headers.tracestate = state
  }

  /**
   * Calls send and then ends the span. The span is active meanwhile, because the instrumentation of
   * amqplib replaces the headers with those of its own span, which must be a child of this one.
   * @template T @param {() => Promise<T>} send @returns {Promise<T>}
   */
  around(send) {
    if (!this.#api || !this.#context) return send()
    const sending = this.#api.context.with(this.#context, send)
    sending.then(
      () => this.end(),
      (e) => this.end(e),
    )
    return sending
  }

  /** @param {any} [error] why the send has failed */
  end(error) {
    if (!this.#api || !this.#span) return
    if (error) {
      this.#span.setAttribute('error.type', error instanceof Unknown ? 'unconfirmed' : 'not_sent')
      this.#span.setStatus({ code: this.#api.SpanStatusCode.ERROR, message: error.message })
    }
    this.#span.end()
  }
}

module.exports = { SendSpan }
