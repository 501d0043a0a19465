using System.Text;
using NUnit.Framework;
using Raft.Core;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Store;
using Redis.Server.Frontend.Cluster;
using Redis.Server.Protocol;
using Redis.Server.Tests.Simulation;

namespace Redis.Server.Tests.Engine.Rdb;

/// <summary>Engines that apply one log. All but the first have begun with a snapshot.</summary>
internal sealed class EngineGroup : IDisposable
{
    private const long Session = 1L << 32;

    private readonly List<LogEntry> _log = [];

    public EngineGroup(int version)
    {
        Engines = [new OracleEngine(_log, file: null)];
        Raise(version);
    }

    public List<OracleEngine> Engines { get; }

    /// <summary>The time of the next entry.</summary>
    public long Now { get; set; } = 1_700_000_000_000;

    /// <summary>The digests that the self-check compares, without repetitions.</summary>
    public IEnumerable<object> Digests => Engines.Select(DigestOf).Distinct();

    /// <summary>Applies requests, to which all engines must reply alike. Returns the last reply.</summary>
    public Reply Run(params IEnumerable<string> lines)
    {
        foreach (string line in lines)
        {
            Apply(FrameOf(line));
            Assert.That(Engines.Select(engine => Encoding.Latin1.GetString(engine.LastReply)).Distinct(),
                Has.Exactly(1).Items, line);
        }

        return Reply.TryRead(Engines[0].LastReply, out _)!;
    }

    public static byte[] FrameOf(string line)
    {
        using RespWriter frame = new();
        Request.Parse(line).WriteTo(frame);
        return frame.Written.ToArray();
    }

    public void Apply(byte[] payload)
    {
        _log.Add(new LogEntry(new EntryId(1, _log.Count + 1), EntryType.Application, Now,
            ProposalIdPayload.Header.Wrap(Session, payload)));
        Engines.ForEach(engine => engine.Apply(_log[^1]));
    }

    public void Raise(int version) => Apply([EntryPayload.Version, (byte)version]);

    /// <summary>A snapshot of the first engine.</summary>
    public byte[] Save() => Engines[0].Save();

    /// <summary>Adds an engine that has loaded a snapshot of the last entry.</summary>
    public OracleEngine Load(byte[] snapshot)
    {
        Engines.Add(new OracleEngine(_log, file: null));
        Engines[^1].Install(snapshot);
        return Engines[^1];
    }

    public void Dispose() => Engines.ForEach(engine => engine.Dispose());

    private static object DigestOf(OracleEngine engine)
    {
        DigestView view = new(engine.Context.Databases, engine.Context.State.SnapshotParts, engine.Time);
        Assert.That(view.Step(int.MaxValue));
        view.End();
        return view.Result.Value;
    }
}
