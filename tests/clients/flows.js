// Runs the flows of a client written in JavaScript and reports them as run.py wants it.
'use strict'
const assert = require('assert')

const { RQ_SINGLE, RQ_FOLLOWER } = process.env

exports.TEXT = 'žluťoučký 漢字 🦀 \'quoted\' "twice" \\ \n end'

exports.fails = async (promise, message, code) => {
  const error = await promise.then(() => assert.fail('an error was expected'), error => error)
  assert(error.message.includes(message), error.message)
  if (code) assert.strictEqual(error.code, code)
}

// insert(n) stores n in a concurrent transaction and returns the insert ID that the library reports. Several run at once.
exports.checkInsertIds = async (insert, read) => {
  const numbers = [101, 102, 103, 104]
  const ids = await Promise.all(numbers.map(insert))
  assert.deepStrictEqual(await Promise.all(ids.map(id => read(Number(id)))), numbers)
}

// Flows that take a URL become flows of (host), once over HTTP and once over WebSocket. Only HTTP can be recorded.
exports.overBothTransports = flows => Object.fromEntries(
  (process.env.RQ_RECORDS ? ['http'] : ['http', 'ws']).flatMap(scheme =>
    Object.entries(flows).map(([name, flow]) => [name + ' over ' + scheme, host => flow(scheme + '://' + host)])))

// onTargets: functions of (host), run for each target; once: functions without arguments.
exports.run = async (onTargets, once = {}) => {
  const runs = []
  for (const [where, host] of [['single', RQ_SINGLE], ['follower', RQ_FOLLOWER]]) {
    for (const [name, flow] of Object.entries(onTargets)) runs.push([name + ' at a ' + where, () => flow(host)])
  }
  runs.push(...Object.entries(once))
  let failed = 0
  for (const [name, flow] of runs) {
    try {
      await flow()
      console.log('ok   ' + name)
    } catch (error) {
      ++failed
      console.log('FAIL ' + name + ': ' + String(error.stack || error).replace(/\n/g, '\n     '))
    }
  }
  process.exit(failed ? 1 : 0)
}
