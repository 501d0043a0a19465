namespace Raft.Core;

/// <summary>
/// The network, storage and state machine of a <see cref="SimpleRaftServer"/>. The server calls them only during
/// <see cref="SimpleRaftServer.Step"/>, and stops if one of them throws. Its log grows without end, in memory and in
/// storage, unless the host is an <see cref="ISimpleRaftSnapshotHost"/>.
/// </summary>
public interface ISimpleRaftHost
{
    /// <summary>
    /// Sends a message, without waiting. Messages may be lost, repeated or reordered, so drop one whose receiver is
    /// down or unknown, and never throw.
    /// </summary>
    /// <param name="to">
    /// The receiver's id. A reply may go to a node that <see cref="SimpleRaftServer.AddressOf"/> does not know.
    /// </param>
    /// <param name="message">The bytes for one call of its <see cref="SimpleRaftServer.Receive"/>.</param>
    void Send(int to, ReadOnlySpan<byte> message);

    /// <summary>Stores bytes, and returns only when all stored bytes would survive a power cut.</summary>
    /// <param name="bytes">The changes of one batch of inputs.</param>
    /// <param name="replace">
    /// If false, append the bytes; a crash may interrupt that anywhere. If true, store them in place of all earlier
    /// ones, atomically, for example by renaming a new file. It is true only after a snapshot.
    /// </param>
    void Persist(ReadOnlySpan<byte> bytes, bool replace);

    /// <summary>
    /// Applies a committed command, deterministically. All nodes get the same commands in the same order. After a
    /// restart, the commands since the latest snapshot are applied again.
    /// </summary>
    /// <param name="index">The command's position in the log. It rises, but skips Raft's own entries.</param>
    /// <param name="command">The bytes that were proposed.</param>
    void Apply(long index, ReadOnlySpan<byte> command);
}

/// <summary>
/// A host that can also save and load its state, which keeps the log bounded. If one node of a cluster has such a
/// host, all must.
/// </summary>
public interface ISimpleRaftSnapshotHost : ISimpleRaftHost
{
    /// <summary>
    /// Returns the state that results from all commands applied so far. The step waits while these bytes are copied
    /// and stored, so a state of more than some tens of megabytes needs a longer election timeout.
    /// </summary>
    byte[] SaveState();

    /// <summary>Replaces the whole state with one that this or another node has saved.</summary>
    void LoadState(ReadOnlySpan<byte> state);
}
