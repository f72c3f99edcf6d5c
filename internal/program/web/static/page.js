// Refreshes the view, opens confirmation forms and posts forms. The server renders all HTML: this
// script is the same for all views, and never turns text into markup.

const answerWithin = 8000 // milliseconds
const keysWithin = 40000
const retryAfter = 2000
const messageFor = 10000

let nextRefresh = 0
let forget = 0
let scanned = document.getElementById('read')?.dataset.version // of the job's record
let posting = Promise.resolve() // of the latest form
let latest = 0 // the number of the newest refresh; responses to older ones are ignored

/** @param {string} id the id of an element that every view has */
const part = (id, of = document) => /** @type {HTMLElement} */ (of.getElementById(id))

/** @param {Node} node */
const identity = (node) => node.nodeName + (node instanceof Element ? node.getAttribute('id') : '')

/**
 * Updates shown to match fresh. It reuses DOM nodes, which preserves focus, scrolling and selection.
 * @param {Node} shown
 * @param {Node} fresh
 */
function patch(shown, fresh) {
  if (shown.isEqualNode(fresh) || shown instanceof HTMLOutputElement) return
  if (!(shown instanceof Element && fresh instanceof Element)) {
    shown.nodeValue = fresh.nodeValue
    return
  }
  if (shown instanceof HTMLDetailsElement) fresh.toggleAttribute('open', shown.open)
  for (const name of shown.getAttributeNames()) {
    if (!fresh.hasAttribute(name)) shown.removeAttribute(name)
  }
  for (const { name, value } of fresh.attributes) {
    if (shown.getAttribute(name) !== value) shown.setAttribute(name, value)
  }
  const unused = [...shown.childNodes]
  ;[...fresh.childNodes].forEach((child, place) => {
    const i = unused.findIndex((old) => identity(old) === identity(child))
    const [kept = child] = i < 0 ? [] : unused.splice(i, 1)
    if (kept !== child) patch(kept, child)
    if (shown.childNodes[place] !== kept) shown.insertBefore(kept, shown.childNodes[place] ?? null)
  })
  for (const old of unused) old.remove()
}

/**
 * Whether the web UI has sent the response, rather than a proxy or the application's login.
 * @param {Response} answer
 */
const isOurs = (answer) => answer.headers.has('X-Magne-UI')

/**
 * Whether a login has answered. It may refuse the request, redirect it, or send its form with the status 200.
 * @param {Response} answer
 */
const isLogin = (answer) =>
  answer.type === 'opaqueredirect' || answer.status === 401 || (!isOurs(answer) && (answer.ok || answer.status === 403))

/** @param {'live' | 'lost' | 'signed out'} state */
function setState(state) {
  const lost = state !== 'live'
  const since = `No answer since ${part('now').textContent}`
  const text = {
    live: '',
    lost: `${since}. These figures are old. Trying again…`,
    'signed out': 'You are signed out, and these figures are old. Reload the page to sign in.',
  }[state]
  if (text === part('lost').textContent) return
  document.body.classList.toggle('lost', lost)
  part('lost').textContent = text
  if (lost) document.title = state === 'lost' ? since : 'Signed out'
  for (const button of document.querySelectorAll('button:not([data-close], [data-copy])')) {
    button.toggleAttribute('disabled', lost)
  }
}

/** Whether a confirmation is open, or a form is being posted. */
const isAsking = () => document.querySelector('.question:not([hidden]), [aria-busy]') !== null

/** @param {Document} fresh */
function show(fresh) {
  const focused = document.activeElement
  document.title = fresh.title
  patch(part('top'), part('top', fresh))
  // An open confirmation must keep referring to what was shown when it was opened.
  if (!isAsking()) patch(part('main'), part('main', fresh))
  if (focused instanceof HTMLElement && focused !== document.activeElement) {
    ;(focused.isConnected ? focused : part('main')).focus({ preventScroll: true })
  }
}

/** @param {string} [confirm] the id of a form whose keys the server has to include; see confirmation.go */
async function refresh(confirm) {
  clearTimeout(nextRefresh)
  if (document.hidden) return
  const mine = ++latest
  const signal = AbortSignal.timeout(confirm ? keysWithin : answerWithin)
  const address = new URL(location.href)
  if (confirm) address.searchParams.set('confirm', confirm)
  const answer = await fetch(address, { signal, redirect: 'manual' }).catch(() => undefined)
  const html = await answer?.text().catch(() => '')
  if (mine !== latest) return
  const fresh = new DOMParser().parseFromString(html ?? '', 'text/html')
  const rest = Number(fresh.body.dataset.rest) // missing on a proxy's error page
  nextRefresh = window.setTimeout(refresh, rest || retryAfter)
  if (rest) {
    setState('live')
    show(fresh)
    scanIfChanged()
  } else if (answer && isLogin(answer)) {
    setState('signed out')
    // Reloading shows the login. It would also remove the message that an action was refused.
    if (!isAsking()) location.reload()
  } else {
    setState('lost')
  }
}

/** @param {string} text */
function tell(text) {
  part('done').textContent = text
  clearTimeout(forget)
  forget = window.setTimeout(() => part('done').replaceChildren(), messageFor)
}

/** @param {Element} button */
const questionOf = (button) => /** @type {HTMLFormElement} */ (part(button.getAttribute('aria-controls') ?? ''))

/** Closes the open confirmation form unless it is being submitted. Returns true if none is open now. */
function closeQuestion() {
  const button = document.querySelector('[aria-expanded=true]')
  if (!(button instanceof HTMLElement)) return true
  const question = questionOf(button)
  if (question.ariaBusy) return false
  question.hidden = true
  question.reset()
  note(question, '')
  button.ariaExpanded = 'false'
  button.focus()
  return true
}

/** @param {HTMLFormElement} question */
const lacksKeys = (question) => question.querySelector('[name=keys][value=""]') !== null

/** @param {Element} button */
async function toggleQuestion(button) {
  const wasOpen = button.ariaExpanded === 'true'
  if (!closeQuestion() || wasOpen) return
  const question = questionOf(button)
  if (lacksKeys(question)) {
    tell('Reading the list…')
    await posting // the view is not updated while a form is being posted
    await refresh(question.id)
    const isReady = question.isConnected && !lacksKeys(question) && button.getAttribute('aria-controls') === question.id
    tell(isReady ? '' : 'The list has changed, or could not be read. Look at it, and try again.')
    if (!isReady || !closeQuestion()) return
  }
  button.ariaExpanded = 'true'
  question.hidden = false
  // Focus the form, not its submit button, so that pressing Enter twice deletes nothing.
  const heading = question.querySelector('h2') ?? question.querySelector('h3') ?? question
  heading.tabIndex = -1
  heading.focus()
  question.scrollIntoView({ block: 'nearest' })
}

/**
 * Shows a message next to the buttons of a form.
 * @param {HTMLFormElement} form
 * @param {string} text
 */
function note(form, text, tone = 'second') {
  const output = form.querySelector('output')
  if (output) Object.assign(output, { textContent: text, className: tone })
}

/** @param {Blob} content */
async function countLines(content) {
  const reader = content.stream().getReader()
  let lines = 0
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    for (let i = chunk.value.indexOf(10); i >= 0; i = chunk.value.indexOf(10, i + 1)) lines++
  }
  return lines
}

/**
 * @param {Blob} content one line for each dead letter
 * @param {string} name
 * @param {number} selected how many dead letters the user has confirmed
 */
async function download(content, name, selected) {
  const href = URL.createObjectURL(content)
  Object.assign(document.createElement('a'), { href, download: name }).click()
  setTimeout(() => URL.revokeObjectURL(href), 60000)
  const missing = selected - (await countLines(content))
  if (missing === 0) return `Saved as ${name}.`
  const [saved, all, gone] = [selected - missing, selected, missing].map((n) => n.toLocaleString('en'))
  return `Saved ${saved} of ${all} dead letters as ${name}. ${gone} had changed or gone in the meantime.`
}

/**
 * Says why an action has no response from the web UI.
 * @param {Response} answer
 */
function refusal(answer) {
  const check = 'Look at what was done before you try again.'
  if (!isLogin(answer)) return `Another server answered with the status ${answer.status}. ${check}`
  if (answer.ok) return `Another page answered, so you are probably signed out. ${check}`
  if (answer.status === 403) return 'You are signed out or lack the permission, so nothing was done.'
  return 'You are signed out, so nothing was done.'
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} button
 */
async function send(form, button) {
  const body = new URLSearchParams()
  new FormData(form, button).forEach((value, name) => body.append(name, String(value)))
  try {
    const answer = await fetch(form.action, { method: 'POST', body, redirect: 'manual' })
    if (!isOurs(answer) || isLogin(answer)) return { ok: false, text: refusal(answer) }
    const file = answer.ok && form.dataset.file
    if (file) return { ok: true, text: await download(await answer.blob(), file, Number(form.dataset.lines)) }
    return { ok: answer.ok, text: await answer.text() }
  } catch {
    return { ok: false, text: 'The answer did not arrive. Look at what was done before you try again.' }
  }
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} button
 */
async function post(form, button) {
  if (form.ariaBusy) return
  if (!form.matches('.question')) closeQuestion()
  form.ariaBusy = 'true'
  note(form, form.dataset.busy ?? 'Working…')
  const { ok, text } = await send(form, button)
  form.ariaBusy = null
  note(form, ok ? '' : text, 'bad')
  if (!ok) return
  // A search must not close a confirmation that the user has opened while it ran.
  if (form.matches('.question')) closeQuestion()
  await refresh()
  if (text) tell(text)
}

/** @param {Element} button the Copy button above the text */
function copy(button) {
  navigator.clipboard.writeText(button.parentElement?.nextElementSibling?.textContent ?? '').then(
    () => tell('Copied.'),
    () => tell('The browser does not let the page copy. Select the text instead.'),
  )
}

// On a phone, unused filters would push the first job off the screen.
if (matchMedia('(max-width: 599.9px)').matches) document.querySelector('[data-unfiltered]')?.removeAttribute('open')

document.addEventListener('click', (event) => {
  const target = event.target instanceof Element && event.target.closest('button, a[href]')
  if (!target) return
  if (target.matches('[aria-controls]')) void toggleQuestion(target)
  if (target.matches('[data-close]')) closeQuestion()
  if (target.matches('[data-copy]')) copy(target)
  if (target.matches('[data-stay]') && !event.ctrlKey && !event.metaKey && closeQuestion()) {
    event.preventDefault()
    history.replaceState(null, '', target.getAttribute('href'))
    void refresh()
  }
})

document.addEventListener('submit', (event) => {
  if (!(event.target instanceof HTMLFormElement) || event.target.matches('[data-leaves]')) return
  event.preventDefault()
  posting = post(event.target, event.submitter)
})

document.addEventListener('keydown', (event) => {
  if (event.key === 'Escape') closeQuestion()
})

document.addEventListener('visibilitychange', () => refresh())
nextRefresh = window.setTimeout(refresh, Number(document.body.dataset.rest))

function scan(selector = 'form[data-due]') {
  const form = document.querySelector(selector)
  if (form instanceof HTMLFormElement) posting = post(form, null)
}

/** Fetches the traceback of a job that fails while its view is open. */
function scanIfChanged() {
  const version = document.getElementById('read')?.dataset.version
  if (version === scanned) return
  scanned = version
  scan()
}

// Messages are scanned when a view is opened, when its job has changed, and by the Read and Search
// buttons. Any other refresh reads no message.
const [navigation] = /** @type {PerformanceNavigationTiming[]} */ (performance.getEntriesByType('navigation'))
if (navigation?.type === 'reload' && document.querySelector('form[data-reads]')) {
  part('main').classList.add('outdated') // it hides the old list, and the next update removes the class
  scan('form[data-reads]')
} else {
  scan()
}
