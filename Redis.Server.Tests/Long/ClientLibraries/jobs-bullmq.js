// Jobs of BullMQ while another node comes to lead. Each seventh fails at first. Arguments: how many jobs, the nodes' ports.
const { Queue, Worker } = require('bullmq');
const { Cluster } = require('ioredis');

const [count, ...ports] = process.argv.slice(2).map(Number);
const connect = () => new Cluster(ports.map((port) => ({ host: '127.0.0.1', port })), {
  redisOptions: { maxRetriesPerRequest: null },
  maxRedirections: 200,
  retryDelayOnClusterDown: 50,
  retryDelayOnFailover: 50,
  clusterRetryStrategy: () => 50,
});
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const names = Array.from({ length: count }, (_, i) => `job-${i}`);
const runs = new Map();

async function main() {
  const queue = new Queue('work', { connection: connect(), prefix: '{bull}' });
  const worker = new Worker('work', async (job) => {
    runs.set(job.id, (runs.get(job.id) || 0) + 1);
    await pause(5);
    if (job.data.i % 7 === 0 && job.attemptsMade === 0) throw new Error('not yet');
  }, {
    connection: connect(), prefix: '{bull}', concurrency: 4,
    // A job whose worker has lost its lock is given to another one after a second in place of half a minute.
    lockDuration: 1000, stalledInterval: 500, maxStalledCount: 100, runRetryDelay: 50,
  });
  for (const source of [queue, worker]) source.on('error', () => {});

  for (const [i, jobId] of names.entries()) {
    for (;;) {
      try {
        await queue.add('step', { i }, { jobId, attempts: 5, backoff: 10 }); // a second job of this id is none
        break;
      } catch (error) {
        await pause(50);
      }
    }
  }

  const deadline = Date.now() + 30000;
  while (Date.now() < deadline && (await queue.getCompletedCount()) < count) await pause(50);
  const lost = [];
  for (const name of names) {
    const job = await queue.getJob(name);
    const expectedRuns = job?.data.i % 7 === 0 ? 2 : 1;
    if (!job || !(await job.isCompleted()) || !(runs.get(name) >= expectedRuns)) lost.push(name);
  }
  console.log(lost.length ? `lost: ${lost}; ${JSON.stringify(await queue.getJobCounts())}` : 'ok');
  process.exit(0);
}

main().catch((error) => { console.error(error); process.exit(1); });
