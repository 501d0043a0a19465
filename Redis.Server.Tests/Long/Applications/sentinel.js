// Clients that find their master through Sentinels. Arguments: which client, and the Sentinels' ports.
const { load, done, serve } = require('./lines');

const [library, ...ports] = process.argv.slice(2);
const sentinels = ports.map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const news = `news:${library}`;

const clients = {
  ioredis: async () => {
    const Redis = load('ioredis');
    const connect = () => new Redis({ sentinels, name: 'mymaster' }).on('error', () => {});
    const subscriber = connect().on('message', (_, id) => done(id));
    await subscriber.subscribe(news);
    return connect();
  },
  redis: async () => {
    const sentinel = load('redis').createSentinel({ name: 'mymaster', sentinelRootNodes: sentinels }).on('error', () => {});
    await sentinel.connect();
    await sentinel.subscribe(news, done);
    return sentinel;
  },
};

clients[library]().then((redis) => serve(async (id) => {
  await redis.set(`${library}:${id}`, id);
  await redis.publish(news, `${id}`);
}));
