using System.Text;
using Raft.Core;
using Redis.Server.Engine.Acl;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Loading;
using Redis.Server.Protocol;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// An engine that again and again installs a snapshot of another. It must then equal the original in every field of
/// every <see cref="ISnapshotPart"/>, and in the order of keys and elements. It must still do so after further entries.
/// </summary>
/// <param name="log">What the original applies.</param>
/// <param name="original">Half of its snapshots are written in small slices, between which it applies entries.</param>
/// <param name="snapshotEvery">The mean number of entries between snapshots.</param>
/// <param name="seed">Decides when they are taken.</param>
internal sealed class SnapshotTwin(List<LogEntry> log, OracleEngine original, int snapshotEvery, int seed) : IDisposable
{
    private static readonly Type[] Services =
    [
        typeof(CommandContext), typeof(CommandTable), typeof(Databases), typeof(Keyspace), typeof(Scripts),
        typeof(ISnapshotPart), typeof(AclRules), typeof(RequestParser), typeof(RespWriter), typeof(IncomingCopy),
        typeof(Delegate), typeof(Lock),
    ];

    private static readonly ObjectGraph Graph = new((type, name) =>
        Exemptions.UnsavedField(name) || Array.Exists(Services, service => service.IsAssignableFrom(type)),
        ViewOf);

    private readonly Random _random = new(seed);
    private readonly OracleEngine _twin = new(log, file: null);
    private (SnapshotView View, SnapshotSink Sink, int SliceBytes)? _running;

    /// <summary>Call it after each entry of the original.</summary>
    /// <exception cref="SimulationException">The twin differs.</exception>
    public void OnApplied()
    {
        // No node saves a copy that is under way.
        if (_running is null && _random.Next(snapshotEvery) == 0 && !Exemptions.EarlierFormat(original)
            && DataReplacement.Of(original.Context).Copy is null)
        {
            SnapshotSink next = new(long.MaxValue);
            int slice = _random.Next(2) == 0 ? int.MaxValue : 1 + (int)(original.Context.Databases.UsedMemory / 200);
            _running = (original.BeginSnapshot(next), next, slice);
        }

        if (_running is not var (view, sink, sliceBytes) || !view.Step(sliceBytes))
            return;

        view.Dispose();
        _running = null;
        using MemoryStream file = new();
        if (sink.WriteTo(file) is null)
            return;

        // Otherwise the snapshot has to replace a state that is out of date.
        if (_twin.Last.Index > 0 && _random.Next(2) == 0)
            CatchUpAndCompare();

        _twin.Install(file.ToArray());
        CatchUpAndCompare();
    }

    public void Dispose()
    {
        _running?.View.Dispose();
        _twin.Dispose();
    }

    private static object ViewOf(object value) => value switch
    {
        Command command => command.FullName,
        _ when value.GetType() is { IsGenericType: true } type && type.GetGenericTypeDefinition() == typeof(Dict<>) =>
            Enumerable.Range(0, (int)type.GetProperty("Count")!.GetValue(value)!).ToDictionary(
                index => type.GetMethod(nameof(Dict<>.KeyArrayAt))!.Invoke(value, [index])!,
                index => type.GetMethod(nameof(Dict<>.ValueAt))!.Invoke(value, [index])),
        _ => value,
    };

    private static object[] StateOf(CommandContext context) =>
    [
        context.Version, context.Options, context.Databases.Blocked.Reservations.NewestFirst(),
        context.State.SnapshotParts,
    ];

    private static IEnumerable<Request> ReadsOf(Keyspace keyspace)
    {
        yield return new("KEYS", "*");
        yield return new("SCAN", "0", "COUNT", "5");
        for (int i = 0; i < keyspace.Count; i++)
        {
            string key = Encoding.Latin1.GetString(keyspace.KeyAt(i));
            Request[] reads = keyspace.ValueAt(i).Type switch
            {
                RedisType.Hash => [new("HKEYS", key), new("HSCAN", key, "0")],
                RedisType.Set => [new("SMEMBERS", key), new("SSCAN", key, "0")],
                RedisType.SortedSet => [new("ZSCAN", key, "0")],
                RedisType.Stream => [new("XINFO", "STREAM", key, "FULL", "COUNT", "0")],
                _ => [],
            };
            foreach (Request read in reads)
                yield return read;
        }
    }

    private void CatchUpAndCompare()
    {
        long restored = _twin.Last.Index;
        while (_twin.Last.Index < original.Last.Index)
            _twin.Apply(log[(int)_twin.Last.Index]);

        if (DataReplacement.Of(original.Context).Copy is null && FindDifference() is { } difference)
            throw new SimulationException("snapshot", $"restored at {restored}, at {original.Last}: {difference}");
    }

    private string? FindDifference()
    {
        StateDigest expected = StateDigest.Of(original.Context), actual = StateDigest.Of(_twin.Context);
        if (actual != expected)
            return actual.DescribeDifference(expected);

        foreach (Keyspace keyspace in original.Context.Databases.Used.ToArray())
        {
            foreach (Request read in ReadsOf(keyspace))
            {
                ReadOnlySpan<byte> wanted = original.Ask(keyspace.Number, read);
                ReadOnlySpan<byte> found = _twin.Ask(keyspace.Number, read);
                if (!found.SequenceEqual(wanted))
                    return $"{read} gives {Request.Quote([.. found])} instead of {Request.Quote([.. wanted])}";
            }
        }

        return Graph.FindDifference(StateOf(original.Context), StateOf(_twin.Context));
    }
}
