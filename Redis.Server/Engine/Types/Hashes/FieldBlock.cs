using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Types;

/// <summary>
/// The argument block "FIELDS count field …" of HEXPIRE, HGETEX, HSETEX and their relatives. Redis 8.8 also takes
/// options after the block, and sends them to its replicas that way. This server's handlers expect the block last, so
/// such arguments are reordered first.
/// </summary>
internal static class FieldBlock
{
    /// <summary>
    /// Wraps a handler so that it gets the options before the block, in which each field has 1 or 2 words.
    /// </summary>
    public static CommandHandler WithOptionsFirst(CommandHandler handler, int wordsPerField) => (context, args) =>
    {
        if (context.Version < GroupVersion.Redis88Details
            || !HasOptionsAfterBlock(args, wordsPerField, out int start, out int end))
        {
            handler(context, args);
            return;
        }

        // Encode the request again with the block moved to the end, and parse the result.
        using RespWriter frame = new();
        frame.ArrayHeader(args.Count);
        WriteArguments(frame, args, 0, start);
        WriteArguments(frame, args, end, args.Count);
        WriteArguments(frame, args, start, end);
        handler(context, RequestParser.ArgsOf(frame.Written));
    };

    /// <summary>
    /// Finds the block: <paramref name="start"/> is the index of the word FIELDS, and <paramref name="end"/> the index
    /// after the last field. Returns false if there is no complete block.
    /// </summary>
    public static bool TryFind(CommandArgs args, int wordsPerField, out int start, out int end)
    {
        start = 2;
        end = 0;
        while (start < args.Count && !args.Is(start, "fields"u8))
            start++;

        if (start + 1 >= args.Count || !Numbers.TryParseInteger(args[start + 1], out long count))
            return false;
        int firstField = start + 2;
        if (count < 1 || count > (args.Count - firstField) / wordsPerField)
            return false;

        end = firstField + ((int)count * wordsPerField);
        return true;
    }

    private static bool HasOptionsAfterBlock(CommandArgs args, int wordsPerField, out int start, out int end) =>
        TryFind(args, wordsPerField, out start, out end) && end != args.Count && IsOption(args, end);

    private static void WriteArguments(RespWriter frame, CommandArgs args, int start, int end)
    {
        for (int i = start; i < end; i++)
            frame.BulkString(args[i]);
    }

    /// <summary>Whether an argument is an option. Any other word after the block is an excess field.</summary>
    private static bool IsOption(CommandArgs args, int at) =>
        args.Is(at, "nx"u8) || args.Is(at, "xx"u8) || args.Is(at, "gt"u8) || args.Is(at, "lt"u8)
        || args.Is(at, "ex"u8) || args.Is(at, "px"u8) || args.Is(at, "exat"u8) || args.Is(at, "pxat"u8)
        || args.Is(at, "fnx"u8) || args.Is(at, "fxx"u8) || args.Is(at, "persist"u8) || args.Is(at, "keepttl"u8);
}
