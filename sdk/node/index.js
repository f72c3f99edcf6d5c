'use strict'
// Send jobs and run them. amqplib is needed only for sending.
const { RESULT, job } = require('./chain')
const { JobFailed, SendError, TimeoutError, Unknown, Unroutable, Unsent } = require('./job')
const { Jobs } = require('./jobs')
const { Cancelled, Discard, Retry, Worker, current } = require('./magne-worker')

module.exports = {
  Cancelled, Discard, JobFailed, Jobs, RESULT, Retry, SendError, TimeoutError, Unknown, Unroutable, Unsent, Worker, current, job,
}
