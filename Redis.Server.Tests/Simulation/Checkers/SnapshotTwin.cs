using System.Text;
using Raft.Core;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;
using Redis.Server.Engine.Store;
using Redis.Server.Engine.Values;
using Redis.Server.Frontend.Loading;
using Redis.Server.Snapshots;

namespace Redis.Server.Tests.Simulation;

/// <summary>
/// An engine that again and again installs a snapshot of another. It must then equal the original in every field
/// (<see cref="EngineGraph"/>), and still do so after further entries. If the original records its output, the twin
/// must give the same bytes, and so must a second one that loads only one snapshot.
/// </summary>
/// <param name="log">What the original applies.</param>
/// <param name="original">Half of its snapshots are written in small slices, between which it applies entries.</param>
/// <param name="snapshotEvery">The mean number of entries between snapshots.</param>
/// <param name="seed">Decides when they are taken.</param>
internal sealed class SnapshotTwin(List<LogEntry> log, OracleEngine original, int snapshotEvery, int seed) : IDisposable
{
    private readonly Random _random = new(seed);
    private readonly OracleEngine _twin = new(log, file: null) { RecordsOutput = original.RecordsOutput };
    private readonly Dictionary<long, byte[]> _outputs = [];
    private (SnapshotView View, SnapshotSink Sink, int SliceBytes)? _running;
    private OracleEngine? _lasting;

    /// <summary>The second twin loads the first snapshot that is complete at this index or later.</summary>
    public long LastingFrom { get; init; } = long.MaxValue;

    /// <summary>If set, a new engine also loads each snapshot that no entry has overtaken.</summary>
    public FieldCoverage? Coverage { get; init; }

    /// <summary>Call it after each entry of the original.</summary>
    /// <exception cref="SimulationException">A twin differs.</exception>
    public void OnApplied()
    {
        if (original.RecordsOutput)
            _outputs[original.Last.Index] = original.Output;

        if (_lasting is not null)
            CatchUp(_lasting);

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
            CatchUpAndCompare(_twin);

        Install(_twin, file.ToArray());
        if (_twin.Repairs is [string repair, ..])
            throw Failure(_twin, repair);

        if (Coverage is not null && _twin.Last == original.Last)
            CompareNewTwin(Coverage, file.ToArray());

        CatchUpAndCompare(_twin);
        if (_lasting is null && original.Last.Index >= LastingFrom)
            CreateLastingTwin(file.ToArray());
    }

    /// <summary>Replaces the second twin by one that has loaded the present state.</summary>
    public void RebuildLastingTwin()
    {
        _running?.View.Dispose();
        _running = null;
        CreateLastingTwin(original.Save());
    }

    public void CompareLastingTwin()
    {
        if (_lasting is not null)
            CatchUpAndCompare(_lasting);
    }

    public void Dispose()
    {
        _running?.View.Dispose();
        _twin.Dispose();
        _lasting?.Dispose();
    }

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

    // A twin that has applied entries, before or after the snapshot, may have got an unsaved field from those.
    private void CompareNewTwin(FieldCoverage coverage, byte[] snapshot)
    {
        using OracleEngine twin = new(log, file: null);
        Install(twin, snapshot);
        if (coverage.FindDifference(original, twin) is { } path)
            throw new SimulationException("snapshot", $"a new twin at {original.Last}: {path}");
    }

    private void CreateLastingTwin(byte[] snapshot)
    {
        _lasting?.Dispose();
        _lasting = new OracleEngine(log, file: null) { RecordsOutput = original.RecordsOutput };
        Install(_lasting, snapshot);
    }

    private void Install(OracleEngine twin, byte[] snapshot)
    {
        try
        {
            twin.Install(snapshot);
        }
        catch (Exception exception) when (exception is RdbFormatException or FormatException)
        {
            throw Failure(twin, $"a snapshot does not load: {exception.Message}");
        }
    }

    private void CatchUp(OracleEngine twin)
    {
        while (twin.Last.Index < original.Last.Index)
        {
            LogEntry entry = log[(int)twin.Last.Index];
            twin.Apply(entry);
            if (_outputs.TryGetValue(entry.Index, out byte[]? wanted) && !wanted.AsSpan().SequenceEqual(twin.Output))
            {
                throw Failure(twin, $"{Request.Quote(entry.Payload.ToArray())} gives {Request.Quote(twin.Output)} "
                    + $"instead of {Request.Quote(wanted)}");
            }
        }
    }

    private void CatchUpAndCompare(OracleEngine twin)
    {
        long compared = twin.Last.Index;
        CatchUp(twin);
        if (DataReplacement.Of(original.Context).Copy is null && FindDifference(twin) is { } difference)
            throw Failure(twin, $"caught up from {compared}: {difference}");
    }

    private SimulationException Failure(OracleEngine twin, string detail) =>
        new("snapshot", $"the {(twin == _twin ? "" : "lasting ")}twin at {original.Last}: {detail}");

    private string? FindDifference(OracleEngine twin)
    {
        if (EngineGraph.FindDifference(original, twin) is { } path)
            return path;

        StateDigest expected = StateDigest.Of(original.Context), actual = StateDigest.Of(twin.Context);
        if (actual != expected)
            return actual.DescribeDifference(expected);

        foreach (Keyspace keyspace in original.Context.Databases.Used.ToArray())
        {
            foreach (Request read in ReadsOf(keyspace))
            {
                ReadOnlySpan<byte> wanted = original.Ask(keyspace.Number, read);
                ReadOnlySpan<byte> found = twin.Ask(keyspace.Number, read);
                if (!found.SequenceEqual(wanted))
                    return $"{read} gives {Request.Quote([.. found])} instead of {Request.Quote([.. wanted])}";
            }
        }

        return null;
    }
}
