using System.Numerics;
using System.Runtime.Serialization;
using System.Text.Json;
using Microsoft.Extensions.Logging;
using Raft.Storage.Node;

namespace Raft.Storage.Typed;

/// <summary>
/// Writes a typed state only if it can be restored, so that the log is never compacted behind a snapshot that loses
/// data. The first snapshot may be months away, so a small state also gets a trial after the first commands: it is
/// written and read back in memory.
/// </summary>
/// <remarks>
/// The state is stored in one of three forms. With JSON options, it is an image. While a member may run release 0.3.0
/// or 0.4.0, it is the legacy JSON of those releases instead. With a custom serializer, it is always that serializer's
/// output, and Image, Legacy and LegacyReader are null.
/// </remarks>
/// <param name="serializer">The program's serializer.</param>
/// <param name="owner">The class of the state machine.</param>
/// <param name="current">The state. It is first called before any entry is applied.</param>
/// <param name="logger">Gets the reason why no snapshot can be taken.</param>
/// <param name="hasOlderReaders">Whether a member may run release 0.5.0, which reads only earlier images.</param>
internal sealed class StateCodec<TState>(
    IRaftSerializer serializer, Type owner, Func<TState> current, Func<ILogger> logger, Func<bool> hasOlderReaders)
{
    // A snapshot is one of these bytes, then the timers, then the state.
    private const byte SerializerFormatTag = 1; // by a custom serializer, or as legacy JSON
    private const byte ImageFormatTag = 2; // since protocol 5

    // The versions of the protocol between nodes in releases 0.6.0 and 0.7.0, both of which changed the digests.
    private const int ProtocolOfRelease06 = NodeCodec.ContentProtocol;
    private const int ProtocolOfRelease07 = NodeCodec.ApplicationVersionsProtocol;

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

    /// <summary>
    /// The version of the algorithm for digests. It is the protocol version of the release that last changed the
    /// algorithm for this program, or 0 for a custom serializer.
    /// </summary>
    public int DigestProtocol
    {
        get
        {
            if (_json is null)
                return 0;

            // Release 0.7.0 stopped digesting the private fields of programs that were compiled for 0.5.x. For all
            // other programs, the last change was in 0.6.0.
            var release = _json.CompiledFor(owner);
            bool isCompiledForRelease05 = release >= Releases.Images && release < Releases.Inference;
            return isCompiledForRelease05 ? ProtocolOfRelease07 : ProtocolOfRelease06;
        }
    }

    // Extend creates the serializer of release 0.4.0. It gives restored collections the comparers of the state passed.
    private LegacyFormat? Legacy => field ??= _json?.Extend(typeof(TState), InitialOrCurrent());

    // Unlike Legacy, this refuses unknown members. The exception is a program that was compiled for release 0.4.0 or
    // earlier, which has always ignored them and must still start.
    private LegacyFormat? LegacyReader =>
        field ??= _json?.Extend(typeof(TState), InitialOrCurrent(), isStrict: !_json.IsEarlierProgram(owner));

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
    /// <param name="needsLegacyJson">Whether a release without images may have to read the snapshot.</param>
    /// <param name="isBackup">Whether to use an image if the legacy JSON would lose data.</param>
    /// <exception cref="IOException">The state would not be restored.</exception>
    public void Write(TState state, Action<Stream> writeTimers, Stream snapshot, bool needsLegacyJson, bool isBackup)
    {
        try
        {
            // This throws if a small state would not be restored. A large one is not tried, to avoid a second copy.
            Image?.TryOut(state, MaxTrialBytes);

            if (HasCustomSerializer)
                WriteCustom(state, writeTimers, snapshot);
            else if (needsLegacyJson)
                WriteForEarlierRelease(state, writeTimers, snapshot, isBackup);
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
    }

    private void WriteCustom(TState state, Action<Stream> writeTimers, Stream snapshot)
    {
        using ChunkStream serialized = new();
        SerializeAndReadBack(state, serialized);
        WriteSerialized(serialized, writeTimers, snapshot);
    }

    private void WriteForEarlierRelease(TState state, Action<Stream> writeTimers, Stream snapshot, bool isBackup)
    {
        using ChunkStream? json = TryWriteLegacyJson(state, out string? loss);
        if (json is not null)
        {
            WriteSerialized(json, writeTimers, snapshot);
        }
        else if (isBackup)
        {
            WriteImage(state, writeTimers, snapshot);
        }
        else
        {
            throw new SerializationException(
                $"An earlier release would lose a part of it: {loss} Snapshots resume once all members are upgraded "
                + $"and {nameof(RaftNodeOptions.AllowDowngrade)} is off.");
        }
    }

    private static void WriteSerialized(ChunkStream state, Action<Stream> writeTimers, Stream snapshot)
    {
        snapshot.WriteByte(SerializerFormatTag);
        writeTimers(snapshot);
        state.Seek(0, SeekOrigin.Begin);
        state.CopyTo(snapshot);
    }

    /// <exception cref="SerializationException">This build has no place for a part of the state.</exception>
    public TState Read(Stream snapshot, ReplicatedTimers timers, out bool isImage)
    {
        int format = snapshot.ReadByte();
        isImage = format == ImageFormatTag && !HasCustomSerializer;
        if (format != SerializerFormatTag && !isImage)
            throw new InvalidDataException("The snapshot was written by another state machine, or by a later release.");

        timers.Restore(snapshot);
        using StreamSlice state = new(snapshot, snapshot.Position, snapshot.Length - snapshot.Position);
        try
        {
            return isImage ? (TState)Image!.Read(state)! : (LegacyReader ?? serializer).Deserialize<TState>(state);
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
    public Action<Stream>? TryCaptureDigest(TState state, long limit)
    {
        bool isCompiledForRelease06OrLater = Image!.Catalog.Infers;
        return isCompiledForRelease06OrLater
            ? DigestWriter.TryCapture(Image, state, limit)
            : TryCaptureJsonDigest(state, limit);
    }

    /// <summary>
    /// Digests only what the program's own JSON options write. A program that was compiled before release 0.6.0 has not
    /// marked its private caches, which differ between nodes.
    /// </summary>
    private Action<Stream>? TryCaptureJsonDigest(TState state, long limit)
    {
        using ChunkStream json = new(limit);
        try
        {
            serializer.Serialize(json, state);
        }
        catch (Exception exception) when (json.HasOverflowed || exception is NotSupportedException or JsonException)
        {
            return null;
        }

        byte[] bytes = new byte[json.Length];
        json.Position = 0;
        json.ReadExactly(bytes);
        return digest => JsonDigest.Write(bytes, digest);
    }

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
            if (Image is { } image)
                return new Trial(ExceedsLimit: !image.TryOut(state, limit), Loss: null);

            SerializeAndReadBack(state, written);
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
        ImageFormat image = new(json.Describe(typeof(TState), owner, ImagePurpose.State), typeof(TState), logger)
        {
            HasOlderReaders = hasOlderReaders,
        };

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

    /// <summary>Returns the legacy JSON, or null if the reader of release 0.4.0 would not restore the state.</summary>
    private ChunkStream? TryWriteLegacyJson(TState state, out string? loss)
    {
        loss = null;
        try
        {
            ChunkStream written = new();
            Legacy!.Serialize(written, state);
            written.Position = 0;
            if (Image!.FindDifference(state, Legacy.Deserialize<TState>(written), ImageDetail.State) is not { } path)
                return written;

            loss = $"{path} is not restored.";
        }
        catch (Exception exception) when (exception is not OutOfMemoryException)
        {
            loss = exception.Message;
        }

        return null;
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
