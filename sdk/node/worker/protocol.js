'use strict'
// The connection to the supervisor, and the frames of MWP/1.
const fs = require('node:fs')
const net = require('node:net')
const { EMPTY, shared } = require('./constants')
const { clip, withoutErrors } = require('./error-text')

const MAX_HELLO = 4 << 20 // bytes in the header of the hello frame, which lists all tasks

/** Frames over two file descriptors. */
class Channel {
  maxHeader = 65536
  maxBody = 16 << 20
  concurrency = 0 // as agreed in the welcome frame

  // The frame that is being read.
  #line = EMPTY // the start of its header, until that is complete
  /** @type {?Record<string, any>} */ #head = null
  #body = EMPTY
  #filled = 0 // bytes of #body that have arrived

  // With onread, unlike with data events, a paused socket does not read ahead.
  #onread = {
    buffer: Buffer.allocUnsafe(65536),
    callback: (/** @type {number} */ size) => {
      this.#push(this.#onread.buffer, size)
      return true
    },
  }
  /** @type {(head: Record<string, any>, body: Buffer) => void} */ #onFrame = () => {}
  /** @type {net.Socket | undefined} */ #input
  /** @type {NodeJS.Timeout | undefined} */ #paused // ends the pause

  #socket
  #requests = 0
  // The pending responses, by request.
  /** @type {Map<number, (response: {kind: string, msg?: string, value: string}) => void>} */ #responses = new Map()

  /**
   * @param {number} fdIn
   * @param {number} fdOut
   * @param {string} [path] of the fallback socket, to use instead of both
   */
  constructor(fdIn, fdOut, path) {
    exitIfUnsupported(fdIn, path)
    if (path) {
      // Connecting to a Unix socket is synchronous, so frames can be written immediately.
      this.#socket = net.connect({ path, allowHalfOpen: true, onread: this.#onread }).unref()
      fdIn = fdOut = /** @type {any} */ (this.#socket)._handle.fd
    }
    this.fdIn = fdIn
    this.fdOut = fdOut
    if (fdOut === 1) process.stdout.write = process.stderr.write.bind(process.stderr) // transport stdio
  }

  /**
   * Writes one frame. Blocks while the pipe is full. Throws RangeError if the frame is too large.
   * @param {Record<string, any>} head
   * @param {Uint8Array} [body]
   */
  send(head, body = EMPTY) {
    if (body.length > this.maxBody) throw new RangeError(`a body of ${body.length} bytes, more than ${this.maxBody}`)
    if (body.length) head.len = body.length
    const line = JSON.stringify(head) + '\n'
    const size = Buffer.byteLength(line)
    if (head.t === 'hello') {
      if (size > MAX_HELLO) {
        const names = `the names of the worker's ${head.tasks.length} tasks`
        throw new RangeError(`${names} have more than ${MAX_HELLO >> 20} MiB: divide the tasks among several pools`)
      }
    } else if (size > this.maxHeader) {
      throw new RangeError(`a header of ${size} bytes, more than ${this.maxHeader}`)
    }
    const data = Buffer.allocUnsafe(size + body.length)
    data.set(body, data.write(line))
    for (let done = 0; done < data.length;) {
      try {
        done += fs.writeSync(this.fdOut, data, done)
      } catch (/** @type {any} */ e) {
        if (e.code === 'EPIPE' || e.code === 'ECONNRESET') process.exit(1) // the supervisor is gone
        if (e.code !== 'EAGAIN') throw e
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)
      }
    }
  }

  /**
   * @param {number} id
   * @param {string} level
   * @param {string} message
   * @param {Record<string, any>} [fields]
   */
  log(id, level, message, fields) {
    const head = { t: 'log', id, level, msg: clip(message) }
    try {
      this.send(fields ? { ...head, f: withoutErrors(fields) } : head)
    } catch {
      // the fields are too long, or cannot be encoded as JSON
      this.send(head)
    }
  }

  /**
   * Sends a task's request.
   * @param {Record<string, any>} head
   * @param {Buffer} body
   * @returns {Promise<{kind: string, msg?: string, value: string}>}
   */
  request(head, body) {
    const n = (head.n = ++this.#requests)
    this.send(head, body)
    this.resume()
    return new Promise((resolve) => this.#responses.set(n, resolve))
  }

  /** @param {Record<string, any>} head of a response @param {Buffer} body */
  onResponse({ n, kind, msg }, body) {
    this.#responses.get(n)?.({ kind, msg, value: body.toString() })
    this.#responses.delete(n)
  }

  /** Reports whether the supervisor writes to a pipe of this process, from which it can take tasks back. */
  get direct() {
    return !this.#socket && this.fdIn !== 0 // a program such as docker may be forwarding stdin
  }

  /**
   * @param {(head: Record<string, any>, body: Buffer) => void} onFrame
   * @param {() => void} onEnd
   */
  listen(onFrame, onEnd) {
    this.#onFrame = onFrame
    const options = { fd: this.fdIn, readable: true, writable: false, onread: this.#onread }
    const socket = this.#socket?.ref() ?? new net.Socket(options)
    this.#input = socket
    socket.on('error', onEnd)
    socket.on('end', onEnd)
  }

  /** Stops reading for some milliseconds, or until resume is called. @param {number} time */
  pause(time) {
    if (this.#responses.size) return
    this.#input?.pause()
    this.#paused ??= setTimeout(() => this.resume(), time)
  }

  resume() {
    if (!this.#paused) return
    clearTimeout(this.#paused)
    this.#paused = undefined
    this.#input?.resume()
  }

  /**
   * Passes on the frames that are complete, and keeps the rest.
   * @param {Buffer} chunk is overwritten by the next read
   * @param {number} size
   */
  #push(chunk, size) {
    for (let at = 0; at < size;) {
      if (!this.#head) {
        const end = chunk.indexOf(10, at)
        if (end < 0 || end >= size) {
          this.#line = Buffer.concat([this.#line, chunk.subarray(at, size)])
          return
        }
        const line = this.#line.length
          ? Buffer.concat([this.#line, chunk.subarray(at, end)]).toString()
          : chunk.toString('utf8', at, end)
        this.#line = EMPTY
        this.#head = JSON.parse(line)
        this.#body = Buffer.allocUnsafe(this.#head?.len ?? 0)
        this.#filled = 0
        at = end + 1
      }
      const n = chunk.copy(this.#body, this.#filled, at, size)
      at += n
      this.#filled += n
      if (this.#filled < this.#body.length) return
      const [head, body] = [/** @type {Record<string, any>} */ (this.#head), this.#body]
      this.#head = null
      this.#body = EMPTY
      this.#onFrame(head, body)
    }
  }
}

/** @type {{channel: ?Channel}} */
const connection = shared('connection', { channel: null }) // this process's channel, shared by all Workers

/**
 * Opens the channel to the supervisor, if it started this process. Removes MAGNE_PROTO so that child processes do not
 * act as workers.
 */
function connect() {
  if (process.env.MAGNE_PROTO) connection.channel = openChannel(process.env)
  delete process.env.MAGNE_PROTO
  return connection.channel
}

/**
 * Bun and Deno lack features of Node's sockets, so a worker would fail there without saying why. Each does work with
 * one transport, which is not refused: Bun with the fallback socket, and Deno with stdio.
 * @param {number} fdIn @param {string} [path] of the fallback socket
 */
function exitIfUnsupported(fdIn, path) {
  const { bun, deno } = process.versions
  const fails = (bun && !path) || (deno && fdIn !== 0)
  if (!fails) return
  const runtime = bun ? 'Bun' : 'Deno'
  process.stderr.write(
    `A worker needs Node.js, but this one runs on ${runtime}: set the pool's process.command to [node, FILE].\n`,
  )
  process.exit(1)
}

/**
 * Uses the pipes if this process has inherited them. Launchers such as npm and tsx do not pass them
 * on, and the same numbers then belong to Node itself.
 * @param {NodeJS.ProcessEnv} env
 */
function openChannel({ MAGNE_FD_IN = '3', MAGNE_FD_OUT = '4', MAGNE_FD_INODE: inode, MAGNE_FALLBACK_SOCKET: path }) {
  const [fdIn, fdOut] = [Number(MAGNE_FD_IN), Number(MAGNE_FD_OUT)]
  const pipe = stat(fdIn)
  if (path && String(pipe && BigInt.asUintN(64, pipe.ino)) !== inode && fs.existsSync(path)) {
    return new Channel(fdIn, fdOut, path)
  }
  if (fdIn > 2 && !pipe?.isFIFO() && !pipe?.isSocket()) {
    process.stderr.write(
      `The worker's command has not passed on file descriptor ${fdIn}, and there is no fallback socket: ` +
        'give magne-actors a writable TMPDIR, or start node directly, as in [node, --import, tsx, worker.ts].\n',
    )
    process.exit(1)
  }
  return new Channel(fdIn, fdOut)
}

/** Returns undefined if the descriptor is not open. @param {number} fd */
function stat(fd) {
  try {
    return fs.fstatSync(fd, { bigint: true })
  } catch {
    return undefined
  }
}

module.exports = { Channel, connect, connection }
