using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Rdb;

/// <summary>Finds the end of a value from its lengths alone, for the types that this server's snapshots have.</summary>
internal static class RdbValueSkipper
{
    private const int StreamIdBytes = 16;

    /// <exception cref="RdbFormatException">The type is another one, or the lengths are malformed.</exception>
    public static void Skip(RdbInput input, RdbType type)
    {
        switch (type)
        {
            case RdbType.String or RdbType.SetIntSet or RdbType.HashListPack or RdbType.SortedSetListPack:
                input.SkipString();
                break;
            case RdbType.Set:
                SkipElements(input, lengths: 0, strings: 1, bytes: 0);
                break;
            case RdbType.Hash:
                SkipElements(input, lengths: 0, strings: 2, bytes: 0);
                break;
            case RdbType.SortedSet2:
                SkipElements(input, lengths: 0, strings: 1, bytes: sizeof(double));
                break;
            case RdbType.ListQuickList2:
                SkipElements(input, lengths: 1, strings: 1, bytes: 0);
                break;
            case RdbType.HashListPackExpiry:
                input.Skip(sizeof(long));
                input.SkipString();
                break;
            case RdbType.HashMetadata:
                input.Skip(sizeof(long));
                SkipElements(input, lengths: 1, strings: 2, bytes: 0);
                break;
            case RdbType.StreamListPacks2:
                SkipStream(input);
                break;
            default:
                throw input.CorruptionError($"Unknown value type {(byte)type}");
        }
    }

    private static void SkipElements(RdbInput input, int lengths, int strings, ulong bytes)
    {
        for (ulong left = input.ReadLength(); left > 0; left--)
        {
            SkipLengths(input, lengths);
            for (int i = 0; i < strings; i++)
                input.SkipString();

            input.Skip(bytes);
        }
    }

    private static void SkipLengths(RdbInput input, int count)
    {
        for (int i = 0; i < count; i++)
            _ = input.ReadLength();
    }

    private static void SkipStream(RdbInput input)
    {
        SkipElements(input, lengths: 0, strings: 2, bytes: 0);
        SkipLengths(input, 8); // the length, three ids, and the number of added entries
        for (ulong groups = input.ReadLength(); groups > 0; groups--)
        {
            input.SkipString();
            SkipLengths(input, 3); // the last id, and the number of entries read
            for (ulong pending = input.ReadLength(); pending > 0; pending--)
            {
                input.Skip(StreamIdBytes + sizeof(long));
                _ = input.ReadLength();
            }

            for (ulong consumers = input.ReadLength(); consumers > 0; consumers--)
            {
                input.SkipString();
                input.Skip(sizeof(long));
                SkipElements(input, lengths: 0, strings: 0, StreamIdBytes);
            }
        }
    }
}
