using System.Numerics;
using System.Reflection;
using System.Runtime.Serialization;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Raft.Storage.Node;
using Raft.Storage.Serialization;

namespace Raft.Storage.StateMachines;

/// <summary>
/// Writes a typed state only if it can be restored, so that the log is never compacted behind a snapshot that loses
/// data. The first snapshot may be months away, so a small state also gets a trial after the first commands: it is
/// written and read back in memory.
/// </summary>
/// <remarks>
/// With JSON options, the state is stored as an image, and the legacy JSON of releases 0.3.0 and 0.4.0 is read too.
/// With a custom serializer, it is that serializer's output, and Image, Legacy and LegacyReader are null.
/// </remarks>
/// <param name="serializer">The program's serializer.</param>
/// <param name="owner">The class of the state machine.</param>
/// <param name="current">The state. It is first called before any entry is applied.</param>
/// <param name="logger">Gets the reason why no snapshot can be taken.</param>
internal sealed class StateCodec<TState>(
    IRaftSerializer serializer, Type owner, Func<TState> current, Func<ILogger> logger)
{
    // A snapshot is one of these bytes, then the timers, then the state.
    private const byte SerializerFormatTag = 1; // by a custom serializer, or as legacy JSON
    private const byte ImageFormatTag = 2;

    // Nodes compare their digests only if this is equal. Change it with the algorithm.
    private const int JsonDigestVersion = 6;

    private const int FirstTrials = 32;
    private const int MaxTrialBytes = 256 * 1024;

    private readonly JsonRaftSerializer? _json = serializer as JsonRaftSerializer;
    private byte[]? _initialBytes;
    private long _appliedCommands;
    private bool _isTooLargeForTrials;
    private volatile string? _loss;

    /// <summary>What the latest snapshot or trial would have lost; null if nothing. Read by any thread.</summary>
    public string? Loss => _loss;

    /// <summary>Why the initial state, or any state of its type, cannot be stored; null if it can.</summary>
    public string? InitialLoss { get; private set; }

    /// <summary>The version of the algorithm for digests; 0 for a custom serializer.</summary>
    public int DigestVersion => _json is null ? 0 : JsonDigestVersion;

    // Extend creates the serializer of release 0.4.0. It gives restored collections the comparers of the state passed.
    private LegacyFormat? Legacy => field ??= _json?.Extend(typeof(TState), InitialOrCurrent());

    // Unlike Legacy, this refuses unknown members.
    private LegacyFormat? LegacyReader =>
        field ??= _json?.Extend(typeof(TState), InitialOrCurrent(), isStrict: true);

    // The first use takes the current state to be the initial one. SaveInitial makes that use, before any entry.
    private ImageFormat? Image => field ??= _json is null ? null : CreateImage(_json);

    private bool HasCustomSerializer => Image is null;

    /// <summary>Keeps a serialized copy of the initial state. Call it before any entry is applied.</summary>
    public void SaveInitial()
    {
        try
        {
            // FindFault looks for a member whose declared type cannot be stored.
            InitialLoss = Image?.FindFault();
            _initialBytes = Image?.ToBytes(current()) ?? serializer.ToBytes(current());
            if (HasCustomSerializer)
                serializer.ReadBack(new MemoryStream(_initialBytes), current());
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            // A custom serializer's failure is not reported, because it might affect only the empty state.
            _initialBytes = null;
            if (!HasCustomSerializer)
                InitialLoss ??= exception.Message;
        }
    }

    /// <summary>Returns a new copy of the state that SaveInitial has kept.</summary>
    /// <exception cref="InvalidOperationException">The initial state could not be saved.</exception>
    public TState ReadInitial()
    {
        if (_initialBytes is null)
        {
            throw new InvalidOperationException(
                $"This {owner.DisplayName()} has the state of an earlier node. Give each node a new instance.");
        }

        if (HasCustomSerializer)
            return serializer.FromBytes<TState>(_initialBytes);
        return (TState)Image!.Read(_initialBytes)!;
    }

    /// <summary>Writes a snapshot of the state and its timers, which are commands scheduled for later.</summary>
    /// <param name="state">The state.</param>
    /// <param name="writeTimers">Writes the timers.</param>
    /// <param name="snapshot">The destination.</param>
    /// <exception cref="IOException">The state would not be restored.</exception>
    public void Write(TState state, Action<Stream> writeTimers, Stream snapshot)
    {
        try
        {
            // This throws if a small state would not be restored. A large one is not tried, to avoid a second copy.
            Image?.TryOut(state, MaxTrialBytes);

            if (HasCustomSerializer)
                WriteCustom(state, writeTimers, snapshot);
            else
                WriteImage(state, writeTimers, snapshot);

            SetAndLogLoss(null);
        }
        catch (SerializationException exception)
        {
            SetAndLogLoss(exception.Message);
            throw new IOException($"A snapshot would not restore the state: {exception.Message}", exception);
        }
    }

    private void WriteImage(TState state, Action<Stream> writeTimers, Stream snapshot)
    {
        snapshot.WriteByte(ImageFormatTag);
        writeTimers(snapshot);
        Image!.WriteRestorable(snapshot, state);
        DelegateCheck.Run(Image, state);
    }

    private void WriteCustom(TState state, Action<Stream> writeTimers, Stream snapshot)
    {
        using ChunkStream serialized = new();
        SerializeAndReadBack(state, serialized);
        WriteSerialized(serialized, writeTimers, snapshot);
    }

    private static void WriteSerialized(ChunkStream state, Action<Stream> writeTimers, Stream snapshot)
    {
        snapshot.WriteByte(SerializerFormatTag);
        writeTimers(snapshot);
        state.Seek(0, SeekOrigin.Begin);
        state.CopyTo(snapshot);
    }

    /// <param name="snapshot">The source.</param>
    /// <param name="timers">Gets the timers.</param>
    /// <param name="absent">If set, gets the fields that an image lacks.</param>
    /// <exception cref="SerializationException">This build has no place for a part of the state.</exception>
    public TState Read(Stream snapshot, ReplicatedTimers timers, HashSet<FieldInfo>? absent = null)
    {
        int format = snapshot.ReadByte();
        bool isImage = format == ImageFormatTag && !HasCustomSerializer;
        if (format != SerializerFormatTag && !isImage)
            throw new InvalidDataException("The snapshot was written by another state machine, or by a later release.");

        timers.Restore(snapshot);
        using StreamSlice state = new(snapshot, snapshot.Position, snapshot.Length - snapshot.Position);
        try
        {
            return isImage
                ? (TState)Image!.Read(state, absent)!
                : (LegacyReader ?? serializer).Deserialize<TState>(state);
        }
        catch (SerializationException exception) when (isImage)
        {
            throw new SerializationException($"This build cannot read the snapshot. {exception.Message}", exception);
        }
        catch (JsonException exception) when (_json is not null)
        {
            throw new SerializationException(
                $"This build cannot read the snapshot. {exception.Message} If a member was renamed, give the new one "
                + "the old name in [JsonPropertyName]. To drop it, mark its type "
                + "[JsonUnmappedMemberHandling(JsonUnmappedMemberHandling.Skip)].", exception);
        }
    }

    /// <summary>Runs a trial after each of the first commands, and then at doubling intervals.</summary>
    public void OnApplied(TState state)
    {
        if (_isTooLargeForTrials)
            return;

        _appliedCommands++;
        if (_appliedCommands > FirstTrials && !BitOperations.IsPow2(_appliedCommands))
            return;

        Trial trial = RunTrial(state, MaxTrialBytes);
        _isTooLargeForTrials = trial.ExceedsLimit;
        if (!trial.ExceedsLimit)
            SetAndLogLoss(trial.Loss);
    }

    /// <summary>Describes what a snapshot would lose now; null if nothing.</summary>
    public string? FindLoss(TState state) => RunTrial(state, long.MaxValue).Loss;

    /// <summary>A function that writes the digest; null if the JSON exceeds the limit, or cannot be written.</summary>
    public Action<Stream>? TryCaptureDigest(TState state, long limit) => DigestWriter.TryCapture(Image!, state, limit);

    /// <summary>
    /// The JSON for the test cluster's digest; null if it cannot be written. It has only the public members, because
    /// private caches differ between nodes.
    /// </summary>
    public byte[]? TryWritePublic(TState state)
    {
        try
        {
            return Legacy?.TryWritePublic(state);
        }
        catch (Exception exception) when (exception is InvalidOperationException or NotSupportedException)
        {
            return null; // the properties have no valid contract
        }
    }

    private Trial RunTrial(TState state, long limit)
    {
        using ChunkStream written = new(limit);
        try
        {
            if (Image is not { } image)
                SerializeAndReadBack(state, written);
            else if (image.TryOut(state, limit))
                DelegateCheck.Run(image, state);
            else
                return new Trial(ExceedsLimit: true, Loss: null);

            return new Trial(ExceedsLimit: false, Loss: null);
        }
        catch (SerializationException exception)
        {
            return new Trial(ExceedsLimit: written.HasOverflowed, Loss: exception.Message);
        }
    }

    private TState InitialOrCurrent() => _initialBytes is null ? current() : ReadInitial();

    private ImageFormat CreateImage(JsonRaftSerializer json)
    {
        ShapeCatalog catalog = json.Describe(typeof(TState), owner, ImagePurpose.State);
        ImageFormat image = new(catalog, typeof(TState), logger) { GivesStableOrder = true };

        // A lambda cannot be serialized, so an image refers to it by the member that holds it in the initial state.
        image.LearnInitialState(current());
        return image;
    }

    private void SerializeAndReadBack(TState state, ChunkStream written)
    {
        try
        {
            serializer.Serialize(written, state);
        }
        catch (Exception exception)
        {
            throw new SerializationException($"{typeof(TState).DisplayName()} cannot be written: {exception.Message}");
        }

        written.Position = 0;
        serializer.ReadBack(written, state);
    }

    private void SetAndLogLoss(string? loss)
    {
        string? previous = Interlocked.Exchange(ref _loss, loss);
        if (previous != loss && loss is not null)
        {
            logger().LogError(
                "A snapshot would not restore the state, so the node takes none and its log grows: {Loss}", loss);
        }
    }

    /// <param name="ExceedsLimit">Whether the state was too large for the trial, which then proves nothing.</param>
    /// <param name="Loss">What a snapshot would lose; null if nothing.</param>
    private readonly record struct Trial(bool ExceedsLimit, string? Loss);
}
