// ioredis appends numbers to a list. Arguments: the Sentinels' ports, and optionally a CA file and two passwords.
const fs = require('fs');
const { load, serve } = require('./lines');

const Redis = load('ioredis');
const [ports, authority, password, sentinelPassword] = process.argv.slice(2);
const sentinels = ports.split(',').map((port) => ({ host: '127.0.0.1', port: Number(port) }));
const tls = authority && { ca: fs.readFileSync(authority) };
const secure = tls && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true, password, sentinelPassword };

const redis = new Redis({ sentinels, name: 'mymaster', ...secure }).on('error', () => {});
serve((id) => redis.rpush('ioredis', id));
