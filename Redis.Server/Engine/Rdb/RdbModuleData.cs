using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// Module data in an RDB file: type-tagged numbers and strings followed by an end marker, so that it can be skipped
/// without the module.
/// </summary>
internal static class RdbModuleData
{
    private const string Letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    private const int NameLength = 9;
    private const int VersionBits = 10;

    // The tags that precede each item.
    private const ulong End = 0;
    private const ulong SignedInteger = 1;
    private const ulong UnsignedInteger = 2;
    private const ulong Float = 3;
    private const ulong Double = 4;
    private const ulong Text = 5;

    /// <summary>Decodes a module type's name from its id, which holds nine 6-bit characters and a version.</summary>
    public static string NameOf(ulong id) => string.Create(NameLength, id >> VersionBits, static (name, letters) =>
    {
        for (int i = name.Length - 1; i >= 0; i--, letters >>= 6)
            name[i] = Letters[(int)(letters & 63)];
    });

    /// <summary>
    /// Skips a module's auxiliary record if it holds only counts of 0. RediSearch writes such records for its indexes
    /// and dictionaries when it is loaded but unused. For any other record, this returns false and leaves the input in
    /// the middle of the record.
    /// </summary>
    public static bool TrySkipEmpty(RdbInput input)
    {
        if (input.ReadLength() != UnsignedInteger)
            return false;

        _ = input.ReadLength(); // whether the record precedes or follows the keys
        ulong kind = input.ReadLength();
        while (kind is SignedInteger or UnsignedInteger && input.ReadLength() == 0)
            kind = input.ReadLength();
        return kind == End;
    }

    /// <summary>Skips module data, including its end marker.</summary>
    public static void Skip(RdbInput input)
    {
        while (true)
        {
            ulong kind = input.ReadLength();
            switch (kind)
            {
                case End:
                    return;
                case SignedInteger or UnsignedInteger:
                    _ = input.ReadLength();
                    break;
                case Float:
                    _ = input.ReadUInt32LittleEndian();
                    break;
                case Double:
                    _ = input.ReadInt64LittleEndian();
                    break;
                case Text:
                    input.SkipString();
                    break;
                default:
                    throw input.CorruptionError($"Unknown kind {kind} of a module's data");
            }
        }
    }
}
