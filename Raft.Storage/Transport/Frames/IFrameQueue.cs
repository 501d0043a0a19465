namespace Raft.Storage.LowLevel;

/// <summary>Fills all of <paramref name="destination"/> from <paramref name="state"/>.</summary>
internal delegate void SpanWriter<TState>(Span<byte> destination, in TState state)
    where TState : allows ref struct;

internal interface IFrameQueue
{
    /// <summary>
    /// Reserves <paramref name="length"/> bytes at the end, and has <paramref name="write"/> fill them.
    /// </summary>
    void Append<TState>(int length, in TState state, SpanWriter<TState> write)
        where TState : allows ref struct;
}
