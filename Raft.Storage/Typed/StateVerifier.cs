using System.Numerics;
using System.Text.Json;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.Typed;

/// <summary>
/// Writes a typed state only if it can be restored, so that the log is never compacted behind a snapshot that loses
/// data. The first snapshot may be months away, so a small state is also tried out after the first commands.
/// </summary>
internal sealed class StateVerifier<TState>(ValueCodec<TState> codec, Func<bool> isImmutable, Func<ILogger> logger)
{
    private const int FirstTrials = 32;
    private const int MaxTrialBytes = 256 * 1024;

    private long _commands;
    private bool _isLarge;
    private volatile string? _loss;

    /// <summary>What the latest snapshot or trial would have lost; null if nothing. Read by any thread.</summary>
    public string? Loss => _loss;

    private ValueAspects Aspects => isImmutable() ? ValueAspects.Comparers : ValueAspects.MutableState;

    /// <exception cref="IOException">The state would not be restored. Nothing was written.</exception>
    public void Write(TState state, Stream snapshot)
    {
        using ChunkStream written = new(long.MaxValue);
        if (Report(FindLoss(state, written)) is { } loss)
            throw new IOException($"A snapshot would not restore the state: {loss}");

        written.Position = 0;
        written.CopyTo(snapshot);
    }

    /// <summary>Runs a trial after each of the first commands, and then at doubling intervals.</summary>
    public void OnApplied(TState state)
    {
        if (_isLarge || (++_commands > FirstTrials && !BitOperations.IsPow2(_commands)))
            return;

        using ChunkStream written = new(MaxTrialBytes);
        string? loss = FindLoss(state, written);
        _isLarge = written.HasOverflowed;
        if (!_isLarge)
            Report(loss);
    }

    /// <summary>Serializes the initial state.</summary>
    /// <returns>Null if it cannot be restored. There is no loss if it cannot even be written.</returns>
    public byte[]? SaveInitial(TState state, out string? loss)
    {
        loss = codec.Json?.Shapes.FindFault();
        try
        {
            byte[] bytes = codec.Serializer.ToBytes(state);
            loss ??= codec.FindLoss(state, codec.Serializer, new MemoryStream(bytes), Aspects);
            return loss is null ? bytes : null;
        }
        catch (Exception)
        {
            return null; // a computed property, such as an average, may throw only while the state is empty
        }
    }

    /// <summary>Describes what a snapshot would lose now; null if nothing.</summary>
    public string? FindLoss(TState state)
    {
        using ChunkStream written = new(long.MaxValue);
        return FindLoss(state, written);
    }

    private string? FindLoss(TState state, ChunkStream written)
    {
        try
        {
            codec.Serializer.Serialize(written, state);
        }
        catch (Exception exception)
        {
            string cure = exception is JsonException || codec.Json is null
                ? "" : " If a computed property throws this, mark it [JsonIgnore].";
            return $"{typeof(TState).DisplayName()} cannot be written: {exception.Message}{cure}";
        }

        written.Position = 0;
        return codec.FindLoss(state, codec.Serializer, written, Aspects, logger());
    }

    private string? Report(string? loss)
    {
        if (Interlocked.Exchange(ref _loss, loss) != loss && loss is not null)
        {
            logger().LogError(
                "A snapshot would not restore the state, so the node takes none and its log grows: {Loss}", loss);
        }

        return loss;
    }
}
