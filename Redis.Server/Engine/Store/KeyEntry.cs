namespace Redis.Server.Engine;

/// <summary>
/// The 12-byte table entry of one key. Its name and value are in a record, or in an <see cref="ApartValue"/> (see
/// <see cref="KeyTable"/>).
/// </summary>
internal struct KeyEntry
{
    private const uint ApartFlag = 1u << 31;

    /// <summary>The key's position in the <see cref="ExpiryHeap"/> plus 1, or 0 if it does not expire.</summary>
    public int ExpirySlot;

    /// <summary>
    /// The epoch of the last snapshot that saved this key (see <see cref="Keyspace.SnapshotEpoch"/>).
    /// </summary>
    public byte SnapshotEpoch;

    private byte _accessHigh;
    private ushort _accessLow;
    private uint _place;

    /// <summary>
    /// The last access time in seconds, truncated to 24 bits, for OBJECT IDLETIME. It is local to this node and not
    /// part of any digest.
    /// </summary>
    public int AccessSeconds
    {
        readonly get => _accessHigh << 16 | _accessLow;
        set
        {
            _accessHigh = (byte)(value >> 16);
            _accessLow = (ushort)value;
        }
    }

    /// <summary>Whether the value is an <see cref="ApartValue"/> instead of being packed in a record.</summary>
    public readonly bool IsApart => (_place & ApartFlag) != 0;

    /// <summary>The address of the record with the name and value, unless <see cref="IsApart"/>.</summary>
    public uint Record
    {
        readonly get => _place;
        set => _place = value;
    }

    /// <summary>The index of the <see cref="ApartValue"/>, if <see cref="IsApart"/>.</summary>
    public int Apart
    {
        readonly get => (int)(_place & ~ApartFlag);
        set => _place = (uint)value | ApartFlag;
    }
}
