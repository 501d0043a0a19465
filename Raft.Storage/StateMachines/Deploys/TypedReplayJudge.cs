using System.Reflection;
using System.Runtime.Serialization;
using System.Text;
using Raft.Storage.Node;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>Compares the typed state that another build has saved with the one that this build has replayed.</summary>
/// <remarks>
/// The timers count, and the program's own digest if it has one, or else the stored fields (<see cref="FieldDigest"/>).
/// After most deploys the summary shows that the states are equal, and no second state is held in memory. If it does
/// not, the types may have changed. This build then restores the saved state, so that only the data can differ.
/// </remarks>
/// <param name="serializer">The program's serializer.</param>
/// <param name="states">Serializes the state.</param>
/// <param name="commands">Serializes the commands of timers.</param>
/// <param name="types">Describes the state's classes.</param>
/// <param name="timers">The current timers.</param>
/// <param name="current">Returns the current state.</param>
/// <param name="captureDigest">The program's CaptureDigest.</param>
/// <param name="ownDigestOf">Computes that digest for any state.</param>
internal sealed class TypedReplayJudge<TState, TCommand>(
    IRaftSerializer serializer, StateCodec<TState> states, CommandCodec<TCommand> commands, StateTypes types,
    ReplicatedTimers timers, Func<TState> current, Func<Action<Stream>?> captureDigest,
    Func<TState, UInt128?> ownDigestOf) : IReplayJudge
{
    private enum DigestKind
    {
        None,

        /// <summary>CaptureJsonDigest, which ignores order and tells 1.0 from 1.00. The fields count instead.</summary>
        Json,

        Own,
    }

    public bool CanSummarize => true;

    public string? DifferingMember { get; private set; }

    private bool UsesJson => serializer is JsonRaftSerializer;

    private StoredMembers Members => field ??= StoredMembers.Of(types);

    private DigestRules AllFields =>
        field ??= new(types.Json.Describe(typeof(TState), types.Copier.Catalog.Owner, ImagePurpose.State));

    private Place Root => field ??= new(AllFields.Catalog, typeof(TState), "");

    private Place TimerRoot => field ??= new(AllFields.Catalog, typeof(TCommand), "");

    /// <summary>Returns this build's members, and then the hash of the state.</summary>
    public byte[] Summarize()
    {
        using MemoryStream summary = new();
        using BinaryWriter writer = new(summary, Encoding.UTF8);
        writer.Write(Members.ToString());
        writer.Write(HashCurrent(FindDigestKind(), AllFields).Hash);
        return summary.ToArray();
    }

    public void Save(Stream destination) => states.Write(current(), timers.Capture(), destination);

    public ReplayVerdict Compare(StoppedState stopped)
    {
        DigestKind kind = FindDigestKind();
        if (stopped.Summary is null)
        {
            // Release 0.14.0 wrote the members before the snapshot.
            using BinaryReader whole = new(stopped.OpenState()!, Encoding.UTF8);
            return CompareRestored(whole.BaseStream, new StoredMembers(whole.ReadString()), kind);
        }

        using BinaryReader summary = new(new MemoryStream(stopped.Summary), Encoding.UTF8);
        StoredMembers earlier = new(summary.ReadString());
        DigestRules rules = AllFields with { IsAdded = slot => !Covers(kind, slot) && Members.HasAdded(slot, earlier) };
        (long hash, bool isComplete) = HashCurrent(kind, rules);
        if (hash == summary.ReadInt64())
            return isComplete ? ReplayVerdict.Equal : ReplayVerdict.Undecided;

        try
        {
            using Stream? saved = stopped.OpenState();
            if (saved is not null)
                return CompareRestored(saved, earlier, kind);
        }
        catch (OutOfMemoryException)
        {
            // A second state does not fit, so only the summary can decide.
        }

        bool isHashComparable = UsesJson && kind != DigestKind.Own && Members.IsSameAs(earlier);
        return isHashComparable ? ReplayVerdict.Differs : ReplayVerdict.Undecided;
    }

    private static long Hash(Action<Stream> write) => unchecked((long)StateMachineDigests<bool>.Hash(write));

    // Nodes that compare their JSON would differ in an added member, so it must keep its initial value in a replay.
    private static bool Covers(DigestKind kind, Slot added) =>
        kind == DigestKind.Json && !added.Field.DeclaringType!.IsFramework();

    private static ReplayVerdict Agreement(FieldDigest digest) =>
        digest.IsComplete ? ReplayVerdict.Equal : ReplayVerdict.Undecided;

    private DigestKind FindDigestKind() => captureDigest() switch
    {
        null => DigestKind.None,
        { HasSingleTarget: true, Target: { } closure } when closure.GetType().Assembly == typeof(JsonDigest).Assembly =>
            DigestKind.Json,
        _ => DigestKind.Own,
    };

    private (long Hash, bool IsComplete) HashCurrent(DigestKind kind, DigestRules rules)
    {
        FieldDigest? fields = UsesJson && kind != DigestKind.Own ? Digest(current(), rules) : null;
        long state = fields?.Hash ?? (kind == DigestKind.Own ? Hash(captureDigest()!) : HashSerialized(current()));
        return (ValueHash.Labeled(HashOf(timers), state), fields?.IsComplete ?? true);
    }

    private ReplayVerdict CompareRestored(Stream saved, StoredMembers earlier, DigestKind kind)
    {
        ReplicatedTimers timersBefore = new();
        HashSet<FieldInfo> absent = [];
        TState before = states.Read(saved, timersBefore, absent);
        if (HashOf(timersBefore) != HashOf(timers))
            return ReplayVerdict.Differs;

        if (kind == DigestKind.Own && ownDigestOf(before) is { } expected && ownDigestOf(RestoreCurrent()) is { } found)
            return expected == found ? ReplayVerdict.Equal : ReplayVerdict.Differs;

        DigestRules rules = AllFields with { IgnoresOrder = place => Members.HasChangedKind(place, earlier) };
        if (!UsesJson)
            return CompareBySchema(before, rules, earlier);

        rules = rules with { IsAdded = slot => absent.Contains(slot.Field) && !Covers(kind, slot) };
        FieldDigest digest = Digest(before, rules);
        return digest.Hash == Digest(current(), rules).Hash ? Agreement(digest) : CompareWithRestored(digest, rules);
    }

    // The program's serializer does not report which members the data lacks, so only their names can tell.
    private ReplayVerdict CompareBySchema(TState before, DigestRules rules, StoredMembers earlier)
    {
        if (HashSerialized(before) == HashSerialized(RestoreCurrent()))
            return ReplayVerdict.Equal;

        ReplayVerdict verdict = CompareWithRestored(Digest(before, rules), rules);
        if (verdict != ReplayVerdict.Differs)
            return verdict;

        rules = rules with { IsAdded = slot => Members.HasAdded(slot, earlier) };
        verdict = CompareWithRestored(Digest(before, rules), rules);

        // What seems to be added may be an old member under a new name.
        return verdict == ReplayVerdict.Equal && Members.LacksAnyOf(earlier) ? ReplayVerdict.Undecided : verdict;
    }

    // A restore may change stored members on purpose, so the replayed state goes through one too.
    private ReplayVerdict CompareWithRestored(FieldDigest before, DigestRules rules)
    {
        FieldDigest now = Digest(RestoreCurrent(), rules);
        if (now.Hash == before.Hash)
            return Agreement(now);

        // If a restore reads the clock, for example, a state differs even from itself.
        if (Digest(RestoreCurrent(), rules).Hash != now.Hash)
            return ReplayVerdict.Undecided;

        DifferingMember = before.FindDifference(now);
        return ReplayVerdict.Differs;
    }

    private FieldDigest Digest(TState state, DigestRules rules) => FieldDigest.Of(state, Root, rules);

    private TState RestoreCurrent()
    {
        using ChunkStream snapshot = new();
        Save(snapshot);
        snapshot.Position = 0;
        return states.Read(snapshot, new ReplicatedTimers());
    }

    private long HashSerialized(TState state)
    {
        using ChunkStream bytes = new();
        serializer.Serialize(bytes, state);
        bytes.Position = 0;
        return Hash(bytes.CopyTo);
    }

    private long HashOf(ReplicatedTimers pending) => Hash(pending.Capture(DigestOfTimer));

    private byte[] DigestOfTimer(byte[] command)
    {
        // With a schema, a timer's command keeps the bytes of the build that has set it.
        if (!UsesJson)
            return [];
        if (command is not [ImageFormat.Marker, ..])
            return command;

        try
        {
            return BitConverter.GetBytes(FieldDigest.Of(commands.Decode(command), TimerRoot, AllFields).Hash);
        }
        catch (SerializationException)
        {
            return []; // the node stops when this timer fires
        }
    }
}
