// Two Socket.IO servers that hear of each other's events by a stream, while another node comes to lead. A browser at one
// of them gets what the other one sends. Arguments: how many events, the nodes' ports.
const { createServer } = require('http');
const { Cluster } = require('ioredis');
const { Server } = require('socket.io');
const { io } = require('socket.io-client');
const { createAdapter } = require('@socket.io/redis-streams-adapter');

const [count, ...ports] = process.argv.slice(2).map(Number);
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

async function serve() {
  const redis = new Cluster(ports.map((port) => ({ host: '127.0.0.1', port })), {
    maxRedirections: 200, retryDelayOnClusterDown: 50, retryDelayOnFailover: 50, clusterRetryStrategy: () => 50,
  });
  redis.on('error', () => {});
  const http = createServer();
  await new Promise((resolve) => http.listen(0, '127.0.0.1', resolve));
  return new Server(http, { adapter: createAdapter(redis, { blockTimeInMs: 200 }) });
}

async function main() {
  const [far, near] = [await serve(), await serve()];
  const browser = io(`http://127.0.0.1:${near.httpServer.address().port}`, { transports: ['websocket'] });
  const heard = [];
  browser.on('event', (i) => heard.push(i));
  await new Promise((resolve) => browser.on('connect', resolve));
  for (; !heard.length; await pause(20)) far.emit('event', -1); // each server listens from its first message on

  for (let i = 0; i < count; i++) {
    far.emit('event', i);
    await pause(10);
  }

  const missing = () => Array.from({ length: count }, (_, i) => i).filter((i) => !heard.includes(i));
  for (const deadline = Date.now() + 30000; Date.now() < deadline && missing().length;) await pause(20);
  console.log(missing().length ? `lost: ${missing()}` : 'ok');
  process.exit(0);
}

main().catch((error) => { console.error(error); process.exit(1); });
