using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Rdb;

/// <summary>Takes the place of the keyspace, so that a file is decoded without being kept.</summary>
internal interface IRdbInspector
{
    /// <summary>Called after the first byte of each record, which is an opcode or a value's type.</summary>
    void OnRecord(RdbOpcode opcode);

    void OnDeclaredKeys(ulong database, ulong count);

    /// <summary>Offers an auxiliary field that belongs to no key. If it is consumed, the reader ignores it.</summary>
    bool TryConsumeField(ulong database, byte[] name, byte[] value);

    /// <summary>Must consume the value. The name is valid only until the next read.</summary>
    void OnKey(int database, ReadOnlySpan<byte> name, RdbType type);
}
