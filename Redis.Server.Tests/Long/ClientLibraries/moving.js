// Writes all the time while slots move and leaders die, until the key moving:stop exists: moving.js LIBRARY PORT... Each key has one writer, who
// finds there what it wrote last.
const [library, ...ports] = process.argv.slice(2);
const nodes = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// It repeats a request by itself until it is answered.
function ioredis() {
  const { Cluster, Redis } = require('ioredis');
  const { asking } = Redis.prototype;
  // ASKING goes ahead of a request that is sent elsewhere, and the library does not look at its answer. If the connection ends, so does the
  // request itself, which is repeated.
  Redis.prototype.asking = function ask() { asking.call(this).catch(() => {}); };
  const cluster = new Cluster(nodes, {
    maxRedirections: 200,
    retryDelayOnTryAgain: 10,
    retryDelayOnMoved: 10,
    slotsRefreshInterval: 1000,
    clusterRetryStrategy: () => 100,
  });
  cluster.on('error', () => {}); // a node that is down is no news
  return cluster;
}

// It follows redirections, and leaves everything else to the program.
async function redis() {
  const cluster = require('redis').createCluster({ rootNodes: nodes.map((socket) => ({ socket })) });
  cluster.on('error', () => {});
  await cluster.connect();
  async function repeat(action) {
    for (const deadline = Date.now() + 60000; ; await pause(20)) {
      try {
        return await action();
      } catch (error) {
        if (Date.now() > deadline) throw error;
      }
    }
  }
  return {
    get: (key) => repeat(() => cluster.get(key)),
    set: (key, value) => repeat(() => cluster.set(key, `${value}`)),
    exists: (key) => repeat(() => cluster.exists(key)),
  };
}

async function main() {
  const cluster = await { ioredis, redis }[library]();
  let stopped = false;
  let writes = 0;

  async function write(writer) {
    for (let n = 1; !stopped; n++) {
      for (let key = writer; key < 200; key += 5, writes++) {
        const name = `moving:${library}:${key}`;
        const found = await cluster.get(name);
        if (Number(found) !== n - 1) throw new Error(`${name} is ${found}, and ${n - 1} was acknowledged`);
        await cluster.set(name, n);
        await pause(5); // others want to work, too
      }
    }
  }

  const writers = Promise.all([...Array(5).keys()].map(write));
  writers.catch(() => { stopped = true; });
  while (!stopped && !(await cluster.exists('moving:stop'))) await pause(50);
  stopped = true;
  await writers;
  console.log(writes);
  process.exit(0);
}

main().catch((error) => { console.error(error); process.exit(1); });
