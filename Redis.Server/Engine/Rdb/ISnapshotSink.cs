using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Rdb;

/// <summary>Receives a snapshot's bytes as they are produced and writes them out.</summary>
internal interface ISnapshotSink : IRdbChunkSink
{
    /// <summary>
    /// Whether the sink applies backpressure. While it does, the producer should add only the keys that a write is
    /// about to change, because their old values would otherwise be lost.
    /// </summary>
    bool IsFull { get; }

    /// <summary>Whether the producer or the sink has aborted the snapshot.</summary>
    bool IsAborted { get; }

    /// <summary>Signals that everything except the checksum has been added.</summary>
    void Complete();

    void Abort();
}
