using System.Runtime.CompilerServices;
using System.Runtime.ExceptionServices;
using Microsoft.Extensions.Logging;
using Redis.Server.Engine.Scripting;

namespace Redis.Server.Runtime;

/// <summary>
/// While the node starts, runs a script with common commands on a separate, temporary engine. A client's first script
/// would otherwise block the apply loop until Lua is loaded and the JIT has compiled those commands.
/// </summary>
internal static class ScriptWarmUp
{
    // The script uses the commands and Lua functions that are typical of job queues, locks and rate limiters.
    private const string Script = """
        local call, prefix = redis.call, KEYS[1] .. ':'
        local function flatten(job, ...)
            local fields = {...}
            for name, value in pairs(job) do
                table.insert(fields, name)
                fields[#fields + 1] = type(value) == 'table' and cjson.encode(value) or tostring(value)
            end
            return unpack(fields)
        end
        local job = cmsgpack.unpack(cmsgpack.pack(cjson.decode(ARGV[1])))
        local now = math.floor(tonumber(ARGV[2]) / 1000) * 1000
        for i = 1, 3 do
            local id = call('incr', prefix .. 'id')
            local key = string.format('%s%d', prefix, id)
            call('hset', key, flatten(job, 'id', id))
            call('hincrby', key, 'attempts', 1)
            call('lpush', 'wait', id)
            call('rpush', 'wait', id)
            call('zadd', 'delayed', now + bit.band(id, 0xfff) % 7, id)
            call('sadd', 'stalled', id)
            call('xadd', 'events', 'maxlen', '~', 100, '*', 'event', 'added', 'id', id)
            call('set', key .. ':lock', ARGV[1], 'px', 30000)
            call('pexpire', key, 60000)
        end
        while call('llen', 'wait') > 4 do
            local id = call('rpoplpush', 'wait', 'active')
            local key = prefix .. string.sub(string.match(id, '^(%d+)$'), 1, -1)
            if call('exists', key) == 1 and not call('hget', key, 'paused') then
                call('hmget', key, 'id', 'name')
                call('lrem', 'active', -1, id)
            elseif call('get', key .. ':lock') ~= ARGV[1] then
                break
            end
            call('srem', 'stalled', id)
            call('del', key .. ':lock')
        end
        for _, id in ipairs(call('zrangebyscore', 'delayed', 0, '+inf', 'limit', 0, 1)) do
            call('zrem', 'delayed', tonumber(id))
        end
        call('zremrangebyscore', 'delayed', 0, now - 1000)
        call('xtrim', 'events', 'maxlen', '~', 100)
        return {call('hgetall', prefix .. 3), call('zrange', 'delayed', 0, 0, 'withscores'), call('zpopmin', 'delayed'),
            call('zcard', 'delayed'), call('lrange', 'wait', 0, -1), call('rpop', 'wait'), call('smembers', 'stalled')}
        """;

    private const string Job = """{"name":"mail","attempts":3,"priority":2.5,"to":["a"],"isUrgent":true}""";

    // The compiled code takes megabytes outside the heap, which the smallest containers lack.
    private const long MinMemory = 128 << 20;

    /// <summary>Starts the warm-up in the background, unless the program was compiled ahead of time.</summary>
    public static void Begin(ILogger logger)
    {
        if (!RuntimeFeature.IsDynamicCodeCompiled || NodeHeap.OfProcess.Bytes < MinMemory)
            return;

        new Thread(() =>
        {
            try
            {
                Run();
            }
            catch (Exception exception)
            {
                // A node that cannot run scripts still serves other commands, and its first script reports why.
                logger.LogDebug("The warm-up of scripts has failed: {Reason}", exception.Message);
            }
        })
        { IsBackground = true, Name = "warm-up" }.Start();
    }

    /// <summary>Runs the script, and returns its reply.</summary>
    public static byte[] Run()
    {
        CommandContext context = EngineState.Create();
        using RespWriter reply = context.Reply;
        using Scripts scripts = Scripts.Of(context);
        CommandRunner runner = new(context, onDefect: ExceptionDispatchInfo.Throw);
        runner.Apply(runner.Prepare(RespClient.Request("EVAL", Script, "1", "job", Job, "1800000000123")),
            new EntryPosition(1, 1), Platform.UtcNow.ToUnixTimeMilliseconds());
        return reply.Written.ToArray();
    }
}
