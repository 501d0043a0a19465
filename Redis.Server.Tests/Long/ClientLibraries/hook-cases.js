// node hook-cases.js LIBRARY HOOK PORT CASE: one case of IoredisHookTests. It fails by throwing.
const assert = require('assert/strict');
const { execFileSync } = require('child_process');
const fs = require('fs');
const os = require('os');
const path = require('path');
const { setTimeout: sleep } = require('timers/promises');
const Proxy = require('./hook-proxy');

const [library, hookFile, port, name] = process.argv.slice(2);
const Redis = require(library);
const hook = require(hookFile);
const proxy = new Proxy();
const direct = new Redis({ host: '127.0.0.1', port });
const PUSH = "return redis.call('RPUSH', KEYS[1], ARGV[1])";
const UNKNOWN = /exactly-once.js: the outcome is unknown/;

const plain = (options) =>
  new Redis({ host: '127.0.0.1', port: proxy.port, retryStrategy: () => 10, ...options }).on('error', () => {});
const results = (replies) => replies.map(([error, result]) => error?.message ?? result);
const expectLog = async (...items) => assert.deepEqual(await direct.lrange('log', 0, -1), items);
const storedBytes = async () => Number(/used_memory_once_answers:(\d+)/.exec(await direct.info('memory'))[1]);
const isBlocked = async () => /blocked_clients:1/.test(await direct.info('clients'));

async function connect(options, hookOptions) {
  const redis = hook(plain(options), hookOptions);
  await new Promise((resolve) => redis.once('ready', resolve));
  return redis;
}

async function until(condition) {
  while (!(await condition())) await sleep(10);
}

const cases = {
  async WithoutTheHook_ACutDoublesAWrite() {
    proxy.cutAfter(/rpush/);
    assert.equal(await plain().rpush('log', 'a'), 2);
  },

  async AWrite_RunsOnce() {
    for (const options of [{}, { autoResendUnfulfilledCommands: false }, { enableAutoPipelining: true }, { protocol: 2 }]) {
      await direct.del('log');
      const redis = await connect(options);
      proxy.cutAfter(/rpush log b/);
      assert.deepEqual(await Promise.all([redis.rpush('log', 'a'), redis.call('rpush', 'log', 'b')]), [1, 2]);
      await expectLog('a', 'b');
    }
  },

  async AWriteBeforeTheHandshakeEnds_GetsAToken() {
    const redis = hook(plain({ lazyConnect: true }));
    const published = new Promise((resolve) => redis.once('connect', () => resolve(redis.publish('news', 'a'))));
    await Promise.all([redis.incr('count'), published]);
    assert.equal(proxy.matching(/^RAFT.ONCE \S+ (incr|publish)/).length, 2);
  },

  async BuffersPrefixesAndDatabases_AreKept() {
    const redis = await connect({ keyPrefix: 'app:', db: 2 });
    const bytes = Buffer.from([0, 255, 13, 10]);
    proxy.cutAfter(/lpop/);
    const calls = [redis.rpush('log', bytes, 'é'), redis.select(3), redis.rpush('log', bytes), redis.lpopBuffer('log')];
    assert.deepEqual(await Promise.all(calls), [2, 'OK', 1, bytes]);
    assert.equal(await redis.llen('log'), 0);
    await direct.select(2);
    assert.deepEqual(await direct.lrangeBuffer('app:log', 0, -1), [bytes, Buffer.from('é')]);
  },

  async AHalfAnsweredPipeline_IsCompleted() {
    const redis = await connect();
    proxy.cutAfter(/rpush log c/, 1);
    const replies = await redis.pipeline().rpush('log', 'a').rpush('log', 'b').get('none').rpush('log', 'c').exec();
    assert.deepEqual(results(replies), [1, 2, null, 3]);
    await expectLog('a', 'b', 'c');
  },

  async AHalfAnsweredTransaction_RunsOnce() {
    const redis = await connect();
    for (let lines = 0; lines < 8; lines++) {
      proxy.cutAfter(/^exec/, lines);
      const replies = await redis.multi().hincrby('hash', 'count', 1).hgetall('hash').select(0).exec();
      assert.deepEqual(results(replies), [lines + 1, { count: `${lines + 1}` }, 'OK']);
    }
  },

  async ATransactionWithoutPipeline_RunsOnce() {
    const redis = await connect();
    await redis.multi({ pipeline: false });
    assert.equal(await redis.rpush('log', 'a'), 'QUEUED');
    proxy.cutAfter(/^exec/);
    assert.deepEqual(results(await redis.exec()), [1]);
    await redis.multi({ pipeline: false });
    await redis.rpush('log', 'b');
    await redis.discard();
    assert.equal(await redis.rpush('log', 'c'), 2);
  },

  async AScript_RunsOnce() {
    const redis = await connect({ scripts: { push: { lua: PUSH, numberOfKeys: 1 } } });
    assert.equal(await redis.push('log', 'a'), 1);
    proxy.cutAfter(/evalsha/);
    assert.equal(await redis.push('log', 'b'), 2);
    proxy.cutAfter(/^exec/);
    assert.deepEqual(results(await redis.multi().push('log', 'c').exec()), [3]);
    await direct.script('flush');
    assert.equal(await redis.push('log', 'd'), 4);

    proxy.isDown = true;
    const cut = proxy.cutAfter(/evalsha/);
    const call = redis.evalsha(await direct.script('load', PUSH), 1, 'log', 'e');
    await cut;
    await direct.script('flush');
    proxy.isDown = false;
    assert.equal(await call, 5);
  },

  async ABlockingPop_OfADuplicate_LosesNothing() {
    const redis = (await connect()).duplicate();
    proxy.cutAfter(/blpop/);
    const pop = redis.blpop('log', 0);
    await until(isBlocked);
    await direct.rpush('log', 'a', 'b');
    assert.deepEqual(await pop, ['log', 'a']);
    await expectLog('b');
  },

  async ABlockingPop_CountsFromEachLossOfItsConnection() {
    const redis = await connect({}, { retryForMs: 2500 });
    const pop = redis.blpop('log', 0);
    for (let i = 0; i < 2; i++) {
      await sleep(3000);
      proxy.cut();
    }
    await until(() => proxy.matching(/blpop/).length === 3);
    await direct.rpush('log', 'a');
    assert.deepEqual(await pop, ['log', 'a']);
  },

  async TemporaryErrors_AreRetriedWithTheSameToken() {
    const redis = await connect();
    const errors = ['TIMEOUT not committed yet', 'CLUSTERDOWN No raft leader', 'TRYAGAIN', 'NOTLEADER Failed',
      'UNBLOCKED the same request was sent again', 'LOADING data', 'HELD This node is held', 'NOCLUSTER No Raft Cluster'];
    for (const [i, error] of errors.entries()) {
      proxy.refuse(/incr/, error);
      assert.equal(await redis.incr('count'), i + 1, error);
      proxy.refuse(/^get/, error);
      assert.equal(await redis.get('count'), `${i + 1}`, error);
    }
    assert.equal(new Set(proxy.matching(/incr/)).size, errors.length);
    assert.equal(proxy.connections, 7, 'the last three errors call for another node');
  },

  async ARefusedTransaction_IsRetried() {
    const redis = await connect();
    const replies = ['+OK', '+QUEUED', '+QUEUED', '-CLUSTERDOWN No raft leader',
      '+OK', '-LOADING data', '+QUEUED', '-EXECABORT Transaction discarded because of previous errors.'];
    proxy.replyTo = (line) => /^(multi|rpush|RAFT.ONCE|exec)/.test(line) && replies.shift();
    assert.deepEqual(results(await redis.multi().rpush('log', 'a').exec()), [1]);
    assert.equal(replies.length, 0);
  },

  async OtherErrors_ReachTheCaller() {
    const redis = await connect();
    await redis.set('text', 'a');
    await assert.rejects(redis.incr('text'), /not an integer/);
    await assert.rejects(redis.call('nothing'), /unknown command 'nothing'/);
    for (const message of ['TRYAGAIN later', 'HELD by another', 'TIMEOUT of mine']) {
      await assert.rejects(redis.eval('return redis.error_reply(ARGV[1])', 0, message), { message });
    }
    await assert.rejects(redis.multi().set('text').exec(), /EXECABORT/);
    assert.match(results(await redis.multi().incr('text').exec())[0], /not an integer/);
    const id = await redis.client('id');
    const pop = assert.rejects(redis.blpop('log', 0), /UNBLOCKED/);
    await until(() => direct.client('unblock', id, 'error'));
    await pop;
  },

  async ARefusedPipeline_KeepsItsOrder() {
    const redis = await connect();
    proxy.refuse(/rpush log [bc]/, 'TRYAGAIN', 4);
    const replies = await redis.pipeline().rpush('log', 'a').rpush('log', 'b').llen('log').rpush('log', 'c').exec();
    assert.deepEqual(results(replies), [1, 2, 2, 3]);

    proxy.refuse(/rpush log d/, 'TRYAGAIN');
    assert.deepEqual(results(await redis.pipeline().rpush('log', 'd').rpush('log', 'e').exec()), ['TRYAGAIN', 4]);
    await expectLog('a', 'b', 'c', 'e');
  },

  async ARefusedWrite_IsNotHeldUpByABlockedPop() {
    const redis = await connect();
    proxy.refuse(/rpush/, 'TRYAGAIN');
    assert.deepEqual(await Promise.all([redis.rpush('log', 'a'), redis.blpop('log', 0)]), [1, ['log', 'a']]);
  },

  async AResentWrite_DoesNotEndALaterWatch() {
    const redis = await connect();
    const replies = ['+OK', '+QUEUED', '+QUEUED', '-TRYAGAIN'];
    proxy.replyTo = (line) => !/^watch/.test(line) && replies.shift();
    await Promise.all([assert.rejects(redis.multi().incr('other').exec(), /TRYAGAIN/), redis.watch('count')]);
    await direct.incr('count');
    assert.equal(await redis.multi().incr('count').exec(), null);
  },

  async TheTimeLimit_EndsRetries() {
    const redis = await connect({ maxRetriesPerRequest: null }, { retryForMs: 500 });
    proxy.refuse(/incr/, 'CLUSTERDOWN No raft leader', Infinity);
    await assert.rejects(redis.incr('count'), UNKNOWN);

    proxy.isDown = true;
    proxy.cutAfter(/^exec/);
    await Promise.all([redis.multi().rpush('log', 'a').exec(), redis.blpop('none', 0)].map((call) => assert.rejects(call, UNKNOWN)));
    proxy.requests = [];
    proxy.isDown = false;
    assert.equal(await redis.rpush('log', 'b'), 2);
    assert.deepEqual(proxy.matching(/log a|blpop|incr/), []);
  },

  async MaxRetriesPerRequest_SparesOnlyWritesInDoubt() {
    const redis = await connect({ maxRetriesPerRequest: 1 });
    proxy.isDown = true;
    proxy.cutAfter(/^get/);
    const write = redis.incr('count');
    await assert.rejects(redis.get('count'), /max retries/);
    await assert.rejects(redis.incr('count'), /max retries/);
    proxy.isDown = false;
    assert.equal(await write, 1);
  },

  async ACommandThatTimedOut_IsNotResent() {
    const redis = await connect({ commandTimeout: 2500 });
    await assert.rejects(redis.blpop('log', 0), /Command timed out/);
    proxy.cut();
    await until(() => proxy.connections === 2 && redis.status === 'ready');
    assert.equal(await redis.rpush('log', 'a'), 1);
    assert.equal(proxy.matching(/blpop/).length, 1);
  },

  async ReconnectOnError_ResendsOnce() {
    const redis = await connect({ reconnectOnError: () => 2 });
    proxy.refuse(/incr/, 'READONLY replica');
    assert.equal(await redis.incr('count'), 1);
    assert.equal(await redis.get('count'), '1');
  },

  async TheSocketTimeout_EndsWithItsConnection() {
    const redis = await connect({ socketTimeout: 2500 });
    proxy.cutAfter(/incr/);
    await redis.incr('count');
    await sleep(3000);
    assert.equal(proxy.connections, 2);
  },

  async Watch_StillGuardsItsTransaction() {
    const redis = await connect();
    await redis.watch('count');
    await direct.incr('count');
    assert.equal(await redis.multi().incr('count').exec(), null);
    await redis.watch('count');
    assert.deepEqual(results(await redis.multi().incr('count').exec()), [2]);

    proxy.cutAfter(/^exec/);
    await Promise.all([redis.watch('count'), redis.multi().incr('count').exec()].map((call) => assert.rejects(call, UNKNOWN)));
    proxy.cutAfter(/^exec/);
    assert.deepEqual(results(await redis.multi().incr('count').exec()), [4]);
  },

  async ATransactionWhoseWatchWasLost_DoesNotRun() {
    const redis = await connect();
    const reconnect = () => new Promise((resolve) => redis.once('ready', resolve) && proxy.cut());
    await redis.watch('count');
    await reconnect();
    await redis.watch('other');
    assert.equal(await redis.multi().incr('count').exec(), null);

    await redis.watch('count');
    await redis.multi({ pipeline: false });
    await reconnect();
    assert.equal(await redis.incr('count'), 'QUEUED');
    assert.equal(await redis.exec(), null);

    await new Promise((resolve) => redis.once('connect', () => resolve(redis.watch('count'))) && proxy.cut());
    await reconnect();
    assert.equal(await redis.multi().incr('count').exec(), null);
    assert.deepEqual(results(await redis.multi().incr('count').exec()), [1]);
  },

  async AWatchThatWasResentOrEnded_StopsNoTransaction() {
    const redis = await connect();
    proxy.cutAfter(/^watch/);
    await redis.watch('count');
    assert.deepEqual(results(await redis.multi().incr('count').exec()), [1]);

    await redis.watch('count');
    proxy.cutAfter(/^get/);
    await redis.get('count');
    await redis.unwatch();
    assert.deepEqual(results(await redis.multi().incr('count').exec()), [2]);
  },

  async Subscriptions_AreRenewed() {
    const redis = await connect();
    await redis.incr('count');
    await redis.subscribe('news');
    proxy.cut();
    await until(() => proxy.matching(/^subscribe/).length === 2);
    const message = new Promise((resolve) => redis.once('message', (_, text) => resolve(text)));
    await until(() => direct.publish('news', 'a'));
    assert.equal(await message, 'a');
    assert.equal(await redis.unsubscribe(), 0);
    assert.equal(await redis.incr('count'), 2);
  },

  // The server says which commands refuse a token, and which ones write. None of them runs here.
  async EveryCommand_GetsATokenIfItWritesAndCanHaveOne() {
    const redis = await connect();
    proxy.replyTo = () => '-ERR not run';
    const wrong = [];
    for (const row of (await direct.command()).flatMap((one) => (one[9]?.length ? one[9] : [one]))) {
      const [words, flags] = [row[0].split('|'), row[2]];
      if (/^(multi|exec|discard|quit|monitor)$/.test(words[0])) continue;
      while (words.length < Math.abs(row[1])) words.push('1');
      await redis.call(...words).catch(() => {});
      if (!proxy.requests.at(-1).startsWith('RAFT.ONCE')) {
        if (flags.includes('write') && !/^(raft|function|migrate|himport)/.test(words[0])) wrong.push(`${row[0]} has none`);
      } else if (!flags.includes('write') && !/^(raft|eval|fcall)/.test(words[0])) {
        const error = await direct.multi().call('RAFT.ONCE', row[0]).call(...words).exec().then(() => '', String);
        if (/cannot have a token/.test(error)) wrong.push(`${row[0]} has one`);
      }
    }
    assert.deepEqual(wrong, []);
  },

  async OnlyTokensThatWereSentOnce_AreReleased() {
    const redis = await connect();
    proxy.cutAfter(/incr twice/);
    await redis.incr('twice');
    await Promise.all(Array.from({ length: 2500 }, () => redis.incr('once')));
    const released = () => proxy.matching(/^RAFT.RELEASE/).map((line) => line.split(' ').slice(1));
    await until(() => released().flat().length >= 2500);
    assert.deepEqual(released().flat(), proxy.matching(/incr once/).map((line) => line.split(' ')[1]));
    assert.ok(released().every((batch) => batch.length <= 1000));
  },

  async AServerWithoutRelease_IsAskedOnce() {
    const redis = await connect();
    proxy.refuse(/^RAFT.RELEASE/, "ERR unknown command 'RAFT.RELEASE'", Infinity);
    await redis.incr('count');
    await until(() => proxy.matching(/^RAFT.RELEASE/).length);
    for (let count = 2; count < 15; count++, await sleep(100)) assert.equal(await redis.incr('count'), count);
    assert.equal(proxy.matching(/^RAFT.RELEASE/).length, 1);
  },

  // One worker's connection is always behind a blocking command.
  async StoredReplies_AreFewerThanThoseOfFiveSeconds() {
    const [producer, worker] = [await connect(), await connect()];
    const job = 'x'.repeat(5000);
    const before = await storedBytes();
    const popTimes = [];
    for (let caller = 0; caller < 10; caller++) {
      (async () => {
        for (;;) popTimes.push((await worker.blpop('log', 0)) && Date.now());
      })();
    }
    for (const end = Date.now() + 10000; Date.now() < end; await sleep(100)) {
      await producer.rpush('log', Array(20).fill(job));
    }
    const stored = await storedBytes() - before;
    const recent = popTimes.filter((time) => time > Date.now() - 5000).length * job.length;
    console.log(`${stored} bytes are stored, and the replies of five seconds have ${recent}`);
    assert.ok(stored <= recent);
  },

  async AClosedClient_ReleasesItsReplies() {
    for (const close of ['quit', 'disconnect']) {
      await direct.rpush('log', 'a', 'b', 'x'.repeat(1000000));
      const before = await storedBytes();
      const redis = await connect({ port });
      for (let i = 0; i < 3; i++) await redis.lpop('log');
      await redis[close]();
      await until(async () => await storedBytes() < before + 500000);
    }
  },

  async ADisconnectedClient_TakesNoElement() {
    const redis = await connect({ port });
    for (let i = 0; i < 3; i++) await redis.incr('count');
    const pop = assert.rejects(redis.blpop('log', 0), /Connection is closed/);
    await until(isBlocked);
    redis.disconnect();
    await pop;
    await until(async () => !(await isBlocked()));
    await direct.rpush('log', 'a');
    await expectLog('a');
  },

  async AnEsModule_ImportsTheHookAsCjs() {
    const folder = fs.mkdtempSync(path.join(os.tmpdir(), 'hook-'));
    try {
      fs.writeFileSync(path.join(folder, 'package.json'), '{ "type": "module" }');
      fs.copyFileSync(hookFile, path.join(folder, 'exactly-once.cjs'));
      fs.writeFileSync(path.join(folder, 'main.js'), "export { default } from './exactly-once.cjs';");
      const { default: imported } = await import(path.join(folder, 'main.js'));
      proxy.cutAfter(/incr/);
      assert.equal(await imported(plain()).incr('count'), 1);
    } finally {
      fs.rmSync(folder, { recursive: true });
    }
  },

  async ClosedClients_LetTheProcessEnd() {
    const [quitting, leaving] = [await connect(), await connect()];
    assert.deepEqual(await Promise.all([quitting.incr('count'), quitting.quit()]), [1, 'OK']);
    const pop = leaving.blpop('log', 0);
    await until(isBlocked);
    leaving.disconnect();
    await assert.rejects(pop, /Connection is closed/);
    await direct.quit();
    return new Promise((resolve) => process.once('beforeExit', resolve));
  },

  async WritesJustBeforeAnExit_AreSent() {
    const program = `const redis = require(process.argv[1])(new (require('${library}'))(${port}, '127.0.0.1'));
      redis.once('ready', () => { for (const item of 'abc') redis.rpush('log', item); process.exit(); });`;
    execFileSync(process.execPath, ['-e', program, hookFile]);
    await until(async () => await direct.llen('log') === 3);
  },

  async OtherClients_AreRefusedByName() {
    const cluster = new Redis.Cluster([], { lazyConnect: true });
    for (const client of [cluster, require('redis').createClient(), {}, undefined]) {
      assert.throws(() => hook(client), /exactly-once.js needs/);
    }
    require(`${library}/package.json`).version = '7.0.0';
    assert.throws(() => hook(plain()), /exactly-once.js needs .* 7.0.0/);
  },
};

process.exitCode = 1; // if the case never ends, but nothing is left to wait for
Promise.all([proxy.start(port), direct.flushall()]).then(cases[name]).then(() => process.exit(0));
