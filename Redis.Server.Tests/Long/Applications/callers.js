// node callers.js SAMPLE NAME LIBRARY [bullmq]: makes the calls that Callers.cs describes, with a sample of the manual.
const { readFileSync } = require('fs');
const { load, done, serve } = require('./lines');

const [sample, name, library, framework] = process.argv.slice(2);
const [log, jobs] = [`${name}:log`, `${name}:jobs`];
const PUSH = "return redis.call('RPUSH', KEYS[1], ARGV[1])";
const ignore = () => {};

// Runs the sample, which uses `given` and declares `result`.
const evaluate = (given, value, result) =>
  new Function(given, `${readFileSync(sample, 'utf8')}\nreturn ${result};`)(value);

function expectTwo(replies) {
  const error = replies.map((reply) => reply?.[0]).find(Boolean);
  if (error || replies.length !== 2) throw error ?? new Error(`${replies.length} replies`);
}

async function nodeRedis() {
  const client = await evaluate('createClient', load(library).createClient, 'client').on('error', ignore).connect();
  return [
    (id) => client.rPush(log, id),
    (id) => client.multi().rPush(log, id).lLen('unused').execAsPipeline().then(expectTwo),
    (id) => client.multi().rPush(log, id).lLen(log).exec().then(expectTwo),
    (id) => client.eval(PUSH, { keys: [log], arguments: [id] }),
    async () => done(await client.lPop(jobs)),
    async () => done((await client.blPop(jobs, 5)).element),
  ];
}

async function ioredis() {
  const io = evaluate('Redis', load(library), 'io').on('error', ignore);
  if (framework) {
    const { Queue, Worker } = load(framework);
    const queue = new Queue(name, { connection: io }).on('error', ignore);
    new Worker(name, async (job) => done(job.data.id), { connection: io, concurrency: 5, lockDuration: 120000 }).on('error', ignore);
    return [(id) => queue.add('job', { id })];
  }

  io.defineCommand('push', { lua: PUSH, numberOfKeys: 1 });
  return [
    (id) => io.rpush(log, id),
    (id) => io.pipeline().rpush(log, id).llen('unused').exec().then(expectTwo),
    (id) => io.multi().rpush(log, id).llen(log).exec().then(expectTwo),
    (id) => io.push(log, id),
    async () => done(await io.lpop(jobs)),
    async () => done((await io.blpop(jobs, 5))[1]),
  ];
}

(library === 'redis' ? nodeRedis : ioredis)().then((calls) => serve((id) => calls[id % calls.length](`${id}`)));
