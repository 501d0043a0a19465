using System.Runtime.InteropServices;
using System.Text;
using Raft.Core.Simple;

namespace Raft.Core.Tests.Simple;

/// <summary>A host in memory whose state is the list of its commands. It checks the order of its callbacks.</summary>
internal class ListHost(int id, Random random, RaftOptions? options = null) : ISimpleRaftHost
{
    private TimeSpan _now;
    private bool _isInStep;
    private bool _mayPersist;
    private (int Persists, StoredState? State) _reopened;

    public SimpleRaftServer Raft { get; set; } = null!;

    public int Id => id;

    public List<byte> Stored { get; } = [];

    public List<string> State { get; protected set; } = [];

    public List<(int To, byte[] Bytes)> Sent { get; } = [];

    public int Persists { get; private set; }

    /// <summary>Makes the next persist crash after this many bytes, modulo its length plus one.</summary>
    public int? CrashAt { get; set; }

    public ListHost Start()
    {
        State = [];
        Raft = new SimpleRaftServer(id, this, [.. Stored], random, options);
        return this;
    }

    public void Step(int milliseconds = 50)
    {
        _isInStep = _mayPersist = true;
        Raft.Step(_now += TimeSpan.FromMilliseconds(milliseconds));
        _isInStep = _mayPersist = false;
    }

    /// <summary>Checks, after a step, that a restart would find the term, vote and log of the live node.</summary>
    public void CheckStoredBytes()
    {
        if (_reopened.Persists != Persists)
            _reopened = (Persists, new StoredState(id, CollectionsMarshal.AsSpan(Stored), new Random(0)));

        StoredState stored = _reopened.State!;
        StoredState live = Raft.Stored;
        RaftStatus status = Raft.Status();
        Check.That(stored.ClusterId == live.ClusterId, "the cluster id is stored");
        Check.That(stored.Restart.Term == status.Term, "the term is stored");
        Check.That(stored.Restart.VotedFor == status.VotedFor, "the vote is stored");
        Check.That(stored.ImageId == live.ImageId && stored.Log.Last == live.Log.Last, "the whole log is stored");
        for (long index = stored.Log.Base.Index + 1; index <= stored.Log.Last.Index; index++)
        {
            LogEntry one = stored.Log.At(index), other = live.Log.At(index);
            Check.That(one.Id == other.Id && one.Type == other.Type, "the stored entries are the live ones");
            Check.That(one.Payload.Span.SequenceEqual(other.Payload.Span), "the stored commands are the live ones");
        }
    }

    /// <summary>Makes a request. Its outcomes appear in the returned list.</summary>
    public List<RequestOutcome> Request(Action<Action<RequestOutcome>> request)
    {
        List<RequestOutcome> outcomes = [];
        request(outcome =>
        {
            OnCallback();
            bool isExplained = !string.IsNullOrEmpty(Raft.OutcomeReason);
            Check.That(isExplained == (outcome != RequestOutcome.Succeeded), "each failure has a reason");
            outcomes.Add(outcome);
        });
        return outcomes;
    }

    public List<RequestOutcome> Propose(string command) =>
        Request(done => Raft.Propose(Encoding.Latin1.GetBytes(command), done));

    /// <summary>Founds a cluster of one, and commits each command in a batch of its own.</summary>
    public ListHost Found(params string[] commands)
    {
        Request(Start().Raft.Bootstrap);
        Step();
        foreach (string command in commands)
        {
            Propose(command);
            Step();
        }

        return this;
    }

    public void Send(int to, ReadOnlySpan<byte> message)
    {
        OnCallback();
        Sent.Add((to, message.ToArray()));
    }

    public virtual void Persist(ReadOnlySpan<byte> bytes, bool replace)
    {
        Check.That(_mayPersist, "a step persists once, before its other callbacks");
        OnCallback();
        Persists++;
        int written = CrashAt % (bytes.Length + 1) ?? bytes.Length;
        if (!replace)
        {
            Stored.AddRange(bytes[..written]);
        }
        else if (written > bytes.Length / 2) // the rename has happened
        {
            Stored.Clear();
            Stored.AddRange(bytes);
        }

        if (CrashAt is not null)
        {
            CrashAt = null;
            throw new IOException("power cut");
        }
    }

    public void Apply(long index, ReadOnlySpan<byte> command)
    {
        OnCallback();
        State.Add(Encoding.Latin1.GetString(command));
    }

    protected void OnCallback()
    {
        Check.That(_isInStep, "callbacks run only in a step");
        _mayPersist = false;
    }
}

/// <summary>Takes snapshots as often as possible, and keeps no entries for followers.</summary>
internal sealed class SnapshotListHost(int id, Random random)
    : ListHost(id, random, new RaftOptions { KeptBytes = 0, MaxSnapshotChunkBytes = 16 }), ISimpleRaftSnapshotHost
{
    public byte[] SaveState() => Encoding.Latin1.GetBytes(string.Join(',', State));

    public void LoadState(ReadOnlySpan<byte> state)
    {
        OnCallback();
        State = [.. Encoding.Latin1.GetString(state).Split(',', StringSplitOptions.RemoveEmptyEntries)];
    }
}
