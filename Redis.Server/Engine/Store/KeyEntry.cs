namespace Redis.Server.Engine.Store;

/// <summary>The 12-byte table entry of one key (see <see cref="KeyTable"/>).</summary>
internal struct KeyEntry
{
    private const uint OutOfLineFlag = 1u << 31;

    /// <summary>The key's position in the <see cref="ExpiryHeap"/> plus 1, or 0 if it does not expire.</summary>
    public int ExpirySlot;

    /// <summary>
    /// The sequence number (modulo 256) of the last snapshot that saved this key (see
    /// <see cref="Keyspace.SnapshotEpoch"/>).
    /// </summary>
    public byte SnapshotEpoch;

    private byte _accessHigh;
    private ushort _accessLow;

    // A record's address, or the index of an out-of-line value with the top bit set.
    private uint _location;

    /// <summary>
    /// 24 bits for OBJECT IDLETIME and eviction: the last access time in seconds, unless <see cref="KeyUsage"/> keeps
    /// something else. It is local to this node and is ignored when replicas compare their states.
    /// </summary>
    public int Usage
    {
        readonly get => _accessHigh << 16 | _accessLow;
        set
        {
            _accessHigh = (byte)(value >> 16);
            _accessLow = (ushort)value;
        }
    }

    /// <summary>Whether the value is an <see cref="OutOfLineValue"/> instead of being packed in a record.</summary>
    public readonly bool IsOutOfLine => (_location & OutOfLineFlag) != 0;

    /// <summary>The address of the record with the name and value, unless <see cref="IsOutOfLine"/>.</summary>
    public uint Record
    {
        readonly get => _location;
        set => _location = value;
    }

    /// <summary>The index of the <see cref="OutOfLineValue"/>, if <see cref="IsOutOfLine"/>.</summary>
    public int OutOfLineIndex
    {
        readonly get => (int)(_location & ~OutOfLineFlag);
        set => _location = (uint)value | OutOfLineFlag;
    }
}
