using System.Runtime.ExceptionServices;
using System.Text;
using BenchmarkDotNet.Attributes;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Scripting;
using Redis.Server.Protocol;

namespace Benchmarks;

/// <summary>
/// The engine alone: decoding a request, running it against keys that exist, and writing its reply. Writes are applied
/// as log entries.
/// </summary>
public class Commands : IDisposable
{
    private const int Operations = 1000;
    private const long Now = 1_800_000_000_000;
    private const string Script = "if redis.call('GET', KEYS[1]) then return redis.call('INCR', KEYS[2]) end";

    private static readonly string Value = new('v', 64);

    private static readonly Dictionary<string, string[][]> Requests = new()
    {
        ["GET"] = [["GET", "string"]],
        ["SET"] = [["SET", "string", Value]],
        ["SET EX"] = [["SET", "string", Value, "EX", "100"]],
        ["INCR"] = [["INCR", "number"]],
        ["HSET"] = [["HSET", "hash", "field7", Value]],
        ["HGETALL"] = [["HGETALL", "hash"]],
        ["LPUSH, RPOP"] = [["LPUSH", "list", Value], ["RPOP", "list"]],
        ["SADD, SREM"] = [["SADD", "set", "other"], ["SREM", "set", "other"]],
        ["ZINCRBY"] = [["ZINCRBY", "scores", "1", "field7"]],
        ["ZRANGE"] = [["ZRANGE", "scores", "0", "-1", "WITHSCORES"]],
        ["EVAL"] = [["EVAL", Script, "2", "string", "number"]],
    };

    private readonly RespWriter _reply = new();
    private CommandRunner _runner = null!;
    private (byte[] Payload, bool IsWrite)[] _requests = [];
    private long _index;

    public static IEnumerable<string> Names => Requests.Keys;

    [ParamsSource(nameof(Names))]
    public string Command { get; set; } = "";

    [GlobalSetup]
    public void Fill()
    {
        CommandContext context = new() { Table = new CommandTable([.. ReplicatedCommands.Rows]), Reply = _reply };
        _runner = new CommandRunner(context, onDefect: ExceptionDispatchInfo.Throw);
        Run(Encode(["SET", "string", Value]));
        foreach (string field in Enumerable.Range(0, 20).Select(i => $"field{i}"))
        {
            Run(Encode(["HSET", "hash", field, Value]));
            Run(Encode(["LPUSH", "list", Value]));
            Run(Encode(["SADD", "set", field]));
            Run(Encode(["ZADD", "scores", "1", field]));
        }

        _requests = [.. Requests[Command].Select(Encode)];
    }

    [Benchmark(Description = "run", OperationsPerInvoke = Operations)]
    public void RunAll()
    {
        for (int i = 0; i < Operations; i++)
            Run(_requests[i % _requests.Length]);
    }

    [GlobalCleanup]
    public void Dispose()
    {
        Scripts.Of(_runner.Context).Dispose();
        _reply.Dispose();
        GC.SuppressFinalize(this);
    }

    private (byte[] Payload, bool IsWrite) Encode(string[] words) => (
        Encoding.ASCII.GetBytes($"*{words.Length}\r\n{string.Concat(words.Select(w => $"${w.Length}\r\n{w}\r\n"))}"),
        _runner.Context.Table.Find(Encoding.ASCII.GetBytes(words[0]))!.EntersLog);

    private void Run((byte[] Payload, bool IsWrite) request)
    {
        _reply.Clear();
        PreparedRequest prepared = _runner.Prepare(request.Payload);
        if (request.IsWrite)
            _runner.Apply(prepared, new EntryPosition(1, ++_index), Now);
        else
            _runner.Read(prepared, new EntryPosition(1, _index), Now, Now, isByClusterTime: true, client: null);

        // An error would be measured in place of the command.
        if (_reply.Written is [] or [(byte)'-', ..])
            throw new InvalidOperationException($"{Command} has the reply '{Encoding.UTF8.GetString(_reply.Written)}'");
    }
}
