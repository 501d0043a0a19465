using System.Buffers.Binary;
using System.Globalization;
using System.Security.Cryptography;
using System.Text;

namespace Redis.Server.Modules.RedisReplication;

/// <summary>
/// The commands for plain replicas, as a function of the log: every node has the same replication id and offsets, so
/// that a replica goes on at any of them. There are none while no replica wants them. Application's turn only, but for
/// the backlog.
/// </summary>
internal sealed class ReplicaFeed(CommandContext context) : ISnapshotPart
{
    private const string Field = "raft-replica-feed";

    // Room for what a replica is told behind its copy, which counts as before the place of that.
    private const long FirstOffset = 1_000_000_000_000;

    private readonly OffsetMarks _marks = new();
    private readonly EffectStream _effects = context.EffectStream;
    private bool _isOn;
    private long _until;

    /// <summary>What has been said, as far as it is kept, with its replication id and offsets.</summary>
    public Backlog Backlog { get; } = new();

    /// <summary>
    /// The replication offset as of an entry of the log, as far as that is known. Application's turn.
    /// </summary>
    public long OffsetAt(long index) => _marks.At(index);

    /// <summary>A node has replicas (<see cref="FeedPayload"/>).</summary>
    public void Apply(ReadOnlySpan<byte> payload)
    {
        (long until, string history) = FeedPayload.Read(payload);
        if (!_isOn)
            Begin(history, context.Version >= GroupVersion.FieldTimesOfReplicas ? FirstOffset : 0, until);

        _until = Math.Max(_until, until);
        _effects.Recorder!.AskOffset();
    }

    /// <summary>All members understand more: what replicas were not told before, a new copy tells them.</summary>
    public void Upgraded()
    {
        if (Backlog.End < FirstOffset && context.Version >= GroupVersion.FieldTimesOfReplicas)
            Break();
    }

    /// <summary>All data was replaced by other data: replicas have to copy them.</summary>
    public void Break()
    {
        if (_isOn)
        {
            byte[] seed = [.. Encoding.ASCII.GetBytes(Backlog.History),
                .. BitConverter.GetBytes(BinaryPrimitives.ReverseEndianness(context.Entry.Index))];
            long offset = context.Version >= GroupVersion.FieldTimesOfReplicas ? Math.Max(Backlog.End, FirstOffset)
                : Backlog.End;
            Begin(Convert.ToHexStringLower(SHA256.HashData(seed).AsSpan(0, 20)), offset, _until);
        }
    }

    public void Save(RdbExtras extras)
    {
        if (_isOn)
        {
            string place = string.Create(CultureInfo.InvariantCulture, $"{Backlog.History} {Backlog.End} {_until}");
            extras.Add(Field, Encoding.ASCII.GetBytes(place));
        }
    }

    public void Restore(RdbExtras extras)
    {
        if (Find(extras) is var (history, offset, until))
            Begin(history, offset, until);
        else
            End();
    }

    /// <summary>Where a snapshot stands in the feed; null: there was none.</summary>
    public static (string History, long Offset, long Until)? Find(RdbExtras extras)
    {
        if (extras.Find(Field) is not { } bytes)
            return null;

        return Encoding.ASCII.GetString(bytes).Split(' ') is [var history, var offset, var until]
            ? (history, long.Parse(offset, CultureInfo.InvariantCulture),
                long.Parse(until, CultureInfo.InvariantCulture))
            : throw new FormatException("The snapshot does not say where it stands in the replicas' feed");
    }

    private void Begin(string history, long offset, long until)
    {
        if (!_isOn)
        {
            _isOn = true;
            _effects.EntryBeginning += EndIfExpired;
            _effects.EntryApplied += Append;
        }

        _until = until;
        _marks.Clear();
        _effects.Recorder!.Clear();
        Backlog.Begin(history, offset);
    }

    private void End()
    {
        if (_isOn)
        {
            _isOn = false;
            _effects.EntryBeginning -= EndIfExpired;
            _effects.EntryApplied -= Append;
            Backlog.Begin("", 0);
        }
    }

    private void EndIfExpired()
    {
        if (context.Now > _until)
            End();
    }

    /// <summary>Several effects of one entry become a transaction, so that replicas apply them atomically too.</summary>
    private void Append(ReadOnlySpan<byte> commands)
    {
        bool isTransaction = _effects.Recorder!.Count > 1;
        if (isTransaction)
            Backlog.Append("*1\r\n$5\r\nMULTI\r\n"u8);

        Backlog.Append(commands);
        if (isTransaction)
            Backlog.Append("*1\r\n$4\r\nEXEC\r\n"u8);

        Backlog.Publish();
        _marks.Add(context.Entry.Index, Backlog.End);
    }
}
