// Job queues with a worker. Arguments: which queue, the port of a node, and after how many ms to connect again. With
// the argument "defaults", bull, BullMQ and kue look for lost jobs no sooner than they do by themselves.
const { load, done, serve } = require('./lines');

const hasDefaults = process.argv.includes('defaults');
const [library, port, pause] = process.argv.slice(2).filter((argument) => argument !== 'defaults');
const redis = { host: '127.0.0.1', port: Number(port), ...(pause && { retryStrategy: () => Number(pause) }) };
const name = `${library}-walk`; // bull and BullMQ share the beginning of their keys
// When a job whose worker never heard of it is given again.
const soon = hasDefaults ? {} : { lockDuration: 3000, stalledInterval: 1000 };
const ignore = () => {}; // they go on by themselves

const queues = {
  bull: (Queue) => {
    const queue = new Queue(name, { redis, settings: soon }).on('error', ignore);
    queue.process(async (job) => done(job.data.id));
    return (id) => queue.add({ id });
  },
  bullmq: ({ Queue, Worker }) => {
    const queue = new Queue(name, { connection: redis }).on('error', ignore);
    new Worker(name, async (job) => done(job.data.id), { connection: redis, ...soon }).on('error', ignore);
    return (id) => queue.add('job', { id });
  },
  'bee-queue': (Queue) => {
    const queue = new Queue(name, { redis }).on('error', ignore);
    queue.process(async (job) => done(job.data.id));
    queue.checkStalledJobs(1000);
    return (id) => queue.createJob({ id }).save();
  },
  kue: (kue) => {
    const queue = kue.createQueue({ redis }).on('error', ignore);
    if (!hasDefaults) queue.client.on('ready', () => queue.watchStuckJobs()); // it ends with a connection
    queue.process('job', (job, finish) => {
      done(job.data.id);
      finish();
    });
    return (id) => new Promise((resolve, reject) => {
      queue.create('job', { id }).removeOnComplete(true).save((error) => (error ? reject(error) : resolve()));
    });
  },
};

serve(queues[library](load(library)));
