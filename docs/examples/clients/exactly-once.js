// Makes each write of an ioredis 5 or 6 client, and of its duplicates, take effect once:
//
//   require('./exactly-once')(redis);   // or (redis, { retryForMs: 300000 })
//
// A request is a command or a whole transaction. One that writes gets a random token (RAFT.ONCE). The hook keeps each
// request until it is answered, and resends it in place of ioredis, which drops the rest of a half-answered pipeline.
const { randomUUID } = require('crypto');

const anyOf = (names) => new RegExp(`^(${names.split(/\s+/).join('|')})$`, 'i');
// A read that is missing here gets a token, which the server ignores.
const READ = anyOf(`m?get getrange getbit strlen exists type p?ttl keys dbsize [hsz]?scan bitcount pfcount [a-z]+_ro
  h(m?get|getall|exists|keys|vals|len) l(len|range|index|pos) s(card|members|m?ismember|inter|union|diff)
  z(card|count|m?score|(rev)?(rank|range|rangebyscore|rangebylex)) x(len|(rev)?range|read|info|pending)`);
const NO_TOKEN = anyOf(`[ps]?(un)?subscribe (un)?watch auth hello client select quit reset ping echo time info role
  wait(aof)? read(only|write) asking acl config command script function cluster sentinel debug object memory latency
  slowlog pubsub module monitor migrate shutdown failover (bg|last)?save bgrewriteaof (replica|slave)of replconf p?sync
  lolwut hotkeys himport raft([.].*)?`);
const ENDS_TRANSACTION = anyOf('exec discard reset');
const ENDS_WATCH = anyOf('exec discard reset unwatch');
const TRY_AGAIN = /^(TIMEOUT|TRYAGAIN|CLUSTERDOWN|NOTLEADER|LOADING|HELD|NOCLUSTER|UNBLOCKED(?! client unblocked))\b/;
const SCRIPTS_OWN_ERROR =
  /^(HELD(?! This node)|TIMEOUT(?! not committed| no reply| no quorum)|TRYAGAIN (?!Leadership|Too many))/;
const TRY_OTHER_NODE = /^(LOADING|HELD|NOCLUSTER|MOVED)\b/;
const MAX_RELEASED = 1000;

const blocks = ({ name, args }) =>
  /^(b[lrz]|wait)/i.test(name) || (/^xread/i.test(name) && args.some((arg) => /^block$/i.test(arg)));
const unknown = (why) => new Error(`exactly-once.js: the outcome is unknown, because ${why}`);

class Request {
  commands = [];
  token = null;
  isRead = false;
  sends = 1;
  isInFlight = true;
  since = null; // when the time limit began
  error = null; // the server's first error in this attempt
  deliver = null; // while it waits to be resent: gives the caller the reply that was held back

  constructor(pipeline, db) {
    this.pipeline = pipeline;
    this.db = db;
  }

  get isTransaction() {
    return /^multi$/i.test(this.commands[0].name);
  }

  get isRefused() {
    if (!this.error || !(this.token || this.isRead)) return false;
    if (/^(eval|fcall)/i.test(this.commands[0].name) && SCRIPTS_OWN_ERROR.test(this.error)) return false;
    // BUSY and MOVED say nothing about an earlier attempt.
    return TRY_AGAIN.test(this.error) || (this.sends > 1 && /^(BUSY Redis|MOVED )/.test(this.error));
  }

  classify(names) {
    if (names.some((name) => NO_TOKEN.test(name) || ENDS_TRANSACTION.test(name))) return;
    this.isRead = names.every((name) => READ.test(name));
    if (!this.isRead) this.token = randomUUID();
  }
}

function withToken(bytes, token, { args }) {
  const head = `*${args.length + 3}\r\n$9\r\nRAFT.ONCE\r\n$${token.length}\r\n${token}\r\n`;
  const rest = bytes.slice(bytes.indexOf('\n') + 1);
  return typeof rest === 'string' ? head + rest : Buffer.concat([Buffer.from(head), rest]);
}

// The caller gets null, as if a watched key had changed.
function discardInstead(exec) {
  const { resolve } = exec;
  exec.toWritable = () => '*1\r\n$7\r\nDISCARD\r\n';
  exec.resolve = () => resolve(null);
}

// The writes of one tick share a system call, which makes up for the cost of their tokens.
const corked = new Set();
const uncork = () => corked.forEach((socket) => corked.delete(socket) && socket.uncork());
process.on('exit', uncork);

function cork(socket) {
  if (!corked.size) process.nextTick(uncork);
  if (!corked.has(socket)) socket.cork();
  corked.add(socket);
}

function checkLibrary(redis) {
  // A bundler leaves no package.json, and then the members have to suffice.
  const source = Object.values(require.cache ?? {})
    .find((one) => /built.Redis\.js$/.test(one?.id) && one.exports.default?.prototype?.isPrototypeOf(redis));
  const version = source?.require('../package.json').version;
  if (version && !/^[56]\./.test(version)) throw new Error(`exactly-once.js needs ioredis 5 or 6, not ${version}`);
  if (redis?.isCluster !== false || !redis.commandQueue || !redis.flushQueue) {
    throw new Error('exactly-once.js needs a client of ioredis 5 or 6 that is not a Cluster');
  }
}

module.exports = function exactlyOnce(redis, { retryForMs = 300000 } = {}) {
  checkLibrary(redis);
  if (!(retryForMs > 0)) throw new RangeError('exactly-once.js needs a positive retryForMs');
  if (redis.isHooked || redis.options.monitor) return redis;
  const { sendCommand, flushQueue, disconnect, duplicate } = redis;
  const requests = new Set(); // sent and not finished, in order
  const refusedOf = new Map(); // for each pipeline, its requests that wait to be resent
  const waiting = []; // commands that must not overtake a refused request
  const answered = []; // tokens to release
  let socket, transaction, timer;
  let watch; // the first WATCH that is in force on this connection
  let isWatchLost = false;
  let resendAt = 0; // not 0 while requests wait to be resent
  let releaseAt = 0;
  let noReleaseUntil = 0;

  const isConnected = () => redis.status === 'ready' && redis.stream.writable;
  const wake = () => { timer ??= setTimeout(tick, 100).unref(); };

  // Sending

  function ownCommand(name, ...args) {
    const command = redis.call.call({ options: {}, sendCommand: (unsent) => unsent }, name, args);
    command.promise.catch(() => {});
    command.isHooked = true;
    return command;
  }

  function write(command, isBatched) {
    if (isBatched || redis.commandQueue.length) cork(socket);
    if (/^watch$/i.test(command.name)) watch ??= command;
    if (ENDS_WATCH.test(command.name)) watch = null;
    sendCommand.call(redis, command, socket);
    return command.promise;
  }

  function submit(command, pipeline) {
    const name = command.name.toLowerCase();
    if (!transaction && (name === 'quit' || !NO_TOKEN.test(name))) release(name === 'quit');
    const request = transaction ?? new Request(pipeline, redis.condition.select);
    const isExec = transaction && name === 'exec';
    const isLast = transaction ? ENDS_TRANSACTION.test(name) : name !== 'multi';
    transaction = isLast ? null : request;
    if (isLast && !isExec) request.classify([name]);
    if (isExec && isWatchLost) {
      discardInstead(command);
    } else if (isExec && !watch) {
      request.classify(request.commands.slice(1).map((one) => one.name).filter((one) => one !== 'select'));
    }
    if (isWatchLost && isLast && ENDS_WATCH.test(name)) isWatchLost = false;
    if (isExec && request.token) {
      request.commands.push(ownCommand('RAFT.ONCE', request.token));
      write(request.commands.at(-1), true);
    }
    if (isLast && !blocks(command)) request.since = Date.now();
    request.commands.push(command);
    requests.add(request);
    intercept(command, request, isLast);
    write(command, pipeline);
  }

  function intercept(command, request, isLast) {
    const { toWritable, resolve, reject } = command;
    const { token, isTransaction } = request;
    let bytes, encodedFor;
    command.isHooked = true;
    command.toWritable = (target) => {
      // ioredis chooses EVAL or EVALSHA for each socket, but a transaction must be the same each time.
      if (bytes && (target === encodedFor || isTransaction)) return bytes;
      encodedFor = target;
      bytes = toWritable.call(command, target);
      if (token && !isTransaction) bytes = withToken(bytes, token, command);
      return bytes;
    };
    command.reject = (error) => {
      const isReply = error.name === 'ReplyError';
      if (isReply) request.error ??= error.message.replace(/^EXECABORT .*?because of: /, '');
      if (isLast && isReply && requests.has(request)) return onReply(request, () => reject(error));
      if (isLast) requests.delete(request); // after commandTimeout, for example
      reject(error);
    };
    if (!isLast) return;
    command.resolve = (reply) => {
      const endsWithToken = token && isTransaction && Array.isArray(reply);
      if (requests.has(request)) onReply(request, () => resolve(endsWithToken ? reply.slice(0, -1) : reply));
    };
  }

  // Replies

  function onReply(request, deliver) {
    request.isInFlight = false;
    const refused = refusedOf.get(request.pipeline) ?? [];
    if (request.isRefused || (request.isRead && refused.length)) {
      if (request.pipeline) refusedOf.set(request.pipeline, refused);
      refused.push(request);
      request.deliver = deliver;
      request.since ??= Date.now();
      resendAt ||= Date.now() + Math.min(request.sends * 100, 500);
      return wake();
    }
    // Resent now, they would run after this write, which follows them in their pipeline.
    if (request.token || request.isTransaction) refused.splice(0).forEach(stopResending);
    // A request that was sent twice keeps its stored reply, because the other copy may still arrive.
    if (request.token && request.sends === 1) answered.push(request.token);
    if (answered.length) wake();
    requests.delete(request);
    deliver();
  }

  function fail(request, error) {
    if (request === transaction) transaction = null;
    requests.delete(request);
    request.commands.forEach((command) => command.reject(error));
  }

  function stopResending(request) {
    if (request.token && request.sends > 1) return fail(request, unknown('resending would change the order of writes'));
    requests.delete(request);
    request.deliver();
  }

  // Resending

  function expire() {
    for (const request of requests) {
      if (request.isInFlight || Date.now() - request.since < retryForMs) continue;
      if (request.token) fail(request, unknown(`no attempt succeeded within ${retryForMs} ms`));
      else if (request.deliver) stopResending(request);
    }
  }

  function resend() {
    if (socket !== redis.stream) socket = redis.stream.prependOnceListener('close', onClose);
    resendAt = 0;
    refusedOf.clear();
    expire();
    const select = (db) => db === redis.condition.select || write(ownCommand('select', db), true);
    const currentDb = redis.condition.select;
    for (const request of [...requests]) {
      if (watch && request.deliver && request.isTransaction) {
        stopResending(request); // its EXEC would end a later WATCH
        continue;
      }
      Object.assign(request, { sends: request.sends + 1, isInFlight: true, error: null, deliver: null });
      select(request.db);
      if (request.token && blocks(request.commands[0])) probe(request);
      request.commands.forEach((command) => write(command, true));
    }
    select(currentDb);
    for (const [command, pipeline] of waiting.splice(0)) submit(command, pipeline);
  }

  // A blocked command is silent. If a read just before it is served, it waits again, and its time limit starts anew.
  async function probe(request) {
    const attempt = request.sends;
    const isServed = await write(ownCommand('exists', request.token), true)
      .then(() => true, (error) => /^NOPERM/.test(error.message));
    if (isServed && request.isInFlight && request.sends === attempt) request.since = null;
  }

  // Runs before the handler of ioredis, which therefore finds none of these commands.
  function onClose() {
    const others = redis.commandQueue.toArray().filter((item) => !item.command.isHooked);
    redis.commandQueue.clear();
    others.forEach((item) => redis.commandQueue.push(item));
    const mayResend = (request) => request.token || request.isRead || request === transaction // it lacks its EXEC
      || (redis.options.autoResendUnfulfilledCommands && !request.isTransaction);
    const mayResendAll = [...requests].every(mayResend);
    for (const request of requests) {
      request.isInFlight = false;
      request.since ??= Date.now();
      const isOrphanedWatch = !mayResendAll && /^watch$/i.test(request.commands[0].name);
      if (!mayResend(request) || isOrphanedWatch) fail(request, unknown('it had no token and lost its connection'));
    }
    if (watch && ![...requests].some((request) => request.commands[0] === watch)) isWatchLost = true;
    watch = null;
    resendAt = Date.now();
    wake();
    for (const [command, pipeline] of waiting.splice(0)) sendCommand.call(redis, command, pipeline);
  }

  function release(isClosing) {
    if (!answered.length || (!isClosing && answered.length < MAX_RELEASED && Date.now() < releaseAt)) return;
    releaseAt = Date.now() + 500;
    if (Date.now() < noReleaseUntil) answered.length = 0;
    while (answered.length) {
      write(ownCommand('RAFT.RELEASE', ...answered.splice(0, MAX_RELEASED))).catch((error) => {
        if (/^(ERR|NOPERM)/.test(error.message)) noReleaseUntil = Date.now() + 60000; // an older server
      });
    }
  }

  // Resending waits for the replies to all that was sent, so that it keeps the order.
  function tick() {
    timer = null;
    if (resendAt) expire();
    if (isConnected() && !transaction && Date.now() >= resendAt) {
      const oldest = redis.commandQueue.peekFront()?.command;
      const needsOtherNode = (request) => request.deliver && TRY_OTHER_NODE.test(request.error);
      const mustReconnect = resendAt && (oldest ? blocks(oldest) : [...requests].some(needsOtherNode));
      if (mustReconnect && redis.options.retryStrategy) socket.destroy();
      else if (!oldest && resendAt) resend();
      else if (!oldest) release();
    }
    if (isConnected() ? resendAt || answered.length : requests.size) wake();
  }

  // What changes in the client

  redis.isHooked = true;
  redis.sendCommand = (command, pipeline) => {
    if (command.isHooked) return command.promise; // from reconnectOnError; it is resent anyway
    if (!isConnected() && !waiting.length) {
      // ioredis queues it, and calls again when connected. Outside a pipeline, it would write some in its handshake.
      const mayBypass = NO_TOKEN.test(command.name) && !/watch$/i.test(command.name);
      return sendCommand.call(redis, command, pipeline ?? (mayBypass ? null : {}));
    }
    if (socket !== redis.stream) resend();
    if (resendAt && !transaction) {
      if (redis.options.commandTimeout) command.setTimeout(redis.options.commandTimeout);
      waiting.push([command, pipeline]);
    } else {
      submit(command, pipeline);
    }
    return command.promise;
  };
  redis.flushQueue = (error, queues) => { // after maxRetriesPerRequest, for example
    flushQueue.call(redis, error, queues);
    for (const request of requests) if (!request.token) fail(request, error);
  };
  redis.disconnect = (...args) => {
    if (isConnected() && !transaction) release(true);
    disconnect.apply(redis, args);
  };
  redis.duplicate = (...args) => exactlyOnce(duplicate.apply(redis, args), { retryForMs });
  redis.on('ready', () => {
    if (isConnected() && socket !== redis.stream) resend();
    wake();
  });
  redis.on('end', () => requests.forEach((request) => fail(request, new Error('Connection is closed.'))));
  redis.on('close', () => { // ioredis 5 leaves this timer running, and it then ends the next connection
    clearTimeout(redis.socketTimeoutTimer);
    redis.socketTimeoutTimer = undefined;
  });
  return redis;
};
