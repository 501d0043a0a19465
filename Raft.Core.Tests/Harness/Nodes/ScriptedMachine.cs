using Raft.Storage;

namespace Raft.Core.Tests.Harness;

/// <summary>A state machine whose methods a test supplies. By default it answers each entry with its payload.</summary>
internal sealed class ScriptedMachine : IStateMachine<byte[]>, IResultFormat<byte[]>
{
    public Func<LogEntry, byte[]> OnApply { get; set; } = entry => entry.Payload.ToArray();

    public Action<Stream> OnSave { get; set; } = _ => { };

    public Action OnRestore { get; init; } = () => { };

    /// <summary>Whether snapshots are written on another thread.</summary>
    public bool Captures { get; set; }

    /// <summary>The bytes of the last snapshot that was restored.</summary>
    public byte[] Restored { get; private set; } = [];

    public byte[] Apply(in LogEntry entry) => OnApply(entry);

    public Action<Stream>? Capture() => Captures ? OnSave : null;

    public void Save(Stream snapshot) => OnSave(snapshot);

    public void Restore(Stream snapshot)
    {
        OnRestore();
        snapshot.ReadExactly(Restored = new byte[snapshot.Length]);
    }

    public byte[] Write(byte[] result) => result;

    public byte[] Read(ReadOnlySpan<byte> bytes) => bytes.ToArray();
}
