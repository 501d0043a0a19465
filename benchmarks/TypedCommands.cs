using System.Text.Json;
using BenchmarkDotNet.Attributes;
using Raft.Core;
using Raft.Storage;

namespace Benchmarks;

/// <summary>What a typed command with 64 bytes of data costs its proposer, and each node that applies it.</summary>
public class TypedCommands
{
    private const int Operations = 1000;

    private readonly Add _command = new("key", new byte[64]);
    private readonly IStateMachine<long> _applying = new Sums();
    private readonly Sums _proposing = new();
    private LogEntry _entry;

    [GlobalSetup]
    public void EncodeEntry() =>
        _entry = new LogEntry(new EntryId(1, 1), EntryType.Application, 0, _proposing.Encode(_command));

    [Benchmark(Description = "encode", OperationsPerInvoke = Operations)]
    public long Encode()
    {
        long bytes = 0;
        for (int i = 0; i < Operations; i++)
            bytes += _proposing.Encode(_command).Length;
        return bytes;
    }

    [Benchmark(Description = "apply", OperationsPerInvoke = Operations)]
    public long Apply()
    {
        long sum = 0;
        for (int i = 0; i < Operations; i++)
            sum = _applying.Apply(_entry);
        return sum;
    }

    private sealed record Add(string Key, byte[] Payload);

    private sealed class Sums()
        : RaftStateMachine<Dictionary<string, long>, Add, long>([], JsonSerializerOptions.Default)
    {
        protected override long Apply(Add command) =>
            State[command.Key] = State.GetValueOrDefault(command.Key) + command.Payload.Length;
    }
}
