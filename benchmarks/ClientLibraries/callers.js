// node callers.js ROW HOST PORT CALLERS MILLISECONDS
// Runs concurrent callers on one client with its defaults, and prints their calls a second. Any failure ends it.
const assert = require('node:assert');
const { setTimeout: sleep } = require('node:timers/promises');

const [row, host] = process.argv.slice(2, 4);
const [port, callers, milliseconds] = process.argv.slice(4, 7).map(Number);
const connection = { host, port };
const ioredis = () => new (require('ioredis'))(connection);

// Each row connects, and returns what one caller repeats.
const rows = {
  'ioredis: SET': () => {
    const client = ioredis();
    return key => client.set(key, 'value');
  },
  'ioredis: transaction': () => {
    const client = ioredis();
    return async key => assert.equal((await client.multi().incr(key).expire(key, 60).exec())[1][1], 1);
  },
  'node-redis: transaction': async () => {
    const client = await require('redis').createClient({ socket: connection }).connect();
    return async key => assert.equal((await client.multi().incr(key).expire(key, 60).exec())[1], 1);
  },
  'BullMQ: add a job': () => {
    const queue = new (require('bullmq').Queue)('jobs', { connection: ioredis() });
    return key => queue.add(key, {});
  },
  'BullMQ: add and finish a job': () => {
    const { Queue, Worker } = require('bullmq');
    const queue = new Queue('jobs', { connection });
    const waiting = new Map();
    new Worker('jobs', async () => {}, { connection, concurrency: callers })
      .on('completed', job => waiting.get(job.name)())
      .on('error', error => assert.fail(error));
    return key => Promise.all([new Promise(resolve => waiting.set(key, resolve)), queue.add(key, {})]);
  },
};

async function main() {
  const call = await rows[row]();
  let calls = 0;
  async function repeat(key) {
    for (;; calls++) await call(key);
  }

  for (let caller = 0; caller < callers; caller++) repeat(`key${caller}`);
  await sleep(milliseconds / 2); // this process warms up too
  const before = calls;
  const start = performance.now();
  await sleep(milliseconds);
  process.stdout.write(`${(calls - before) * 1000 / (performance.now() - start)}`, () => process.exit());
}

main();
