// Two servers of Socket.IO that hear of each other's messages through Redis; a browser is connected to the second. Arguments: which
// adapter of which package, and the port of a node.
const { load, done, serve } = require('./lines');

const [adapter, name, port] = process.argv.slice(2);
const { Server } = load('socket.io');
const { io } = load('socket.io-client');
const Redis = load('ioredis');
const create = load(`@socket.io/${name}`)[adapter];

const connect = () => new Redis(Number(port), '127.0.0.1').on('error', () => {});
const listen = () => new Server(0, { adapter: name === 'redis-adapter' ? create(connect(), connect()) : create(connect()) });

const [first, second] = [listen(), listen()];
const browser = io(`http://127.0.0.1:${second.httpServer.address().port}`, { transports: ['websocket'] });
browser.on('news', done);
browser.once('connect', () => serve(async (id) => { first.emit('news', id); }));
