using System.Text;
using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Generic;

internal sealed class SortOptions
{
    /// <summary>The BY pattern, or null to sort by the elements themselves.</summary>
    public SortPattern? By { get; set; }

    /// <summary>The GET patterns, or empty to return the elements themselves.</summary>
    public List<SortPattern> Get { get; } = [];

    public bool IsDescending { get; private set; }

    /// <summary>ALPHA: whether elements are compared as bytes rather than as numbers.</summary>
    public bool IsAlphabetic { get; set; }

    public long LimitStart { get; private set; }

    /// <summary>The count of LIMIT; negative means all.</summary>
    public long LimitCount { get; private set; } = -1;

    /// <summary>The index of STORE's key among the arguments, or 0.</summary>
    public int StoreKeyIndex { get; private set; }

    public bool HasStore => StoreKeyIndex != 0;

    /// <summary>Parses the options. Returns null after replying with an error.</summary>
    public static SortOptions? TryRead(CommandContext context, CommandArgs args, bool mayStore)
    {
        SortOptions options = new();
        for (int i = 2; i < args.Count;)
        {
            int taken = options.ReadOne(context, args, i, mayStore);
            if (taken == 0)
                return null;
            i += taken;
        }

        return options;
    }

    /// <summary>
    /// Parses the option at <paramref name="at"/>. Returns the number of arguments consumed, or 0 after replying with
    /// an error.
    /// </summary>
    private int ReadOne(CommandContext context, CommandArgs args, int at, bool mayStore)
    {
        ReadOnlySpan<byte> word = args[at];
        int following = args.Count - at - 1;
        bool isDescending = Ascii.EqualsIgnoreCase(word, "desc"u8);
        if (isDescending || Ascii.EqualsIgnoreCase(word, "asc"u8))
        {
            IsDescending = isDescending;
            return 1;
        }

        if (Ascii.EqualsIgnoreCase(word, "alpha"u8))
        {
            IsAlphabetic = true;
            return 1;
        }

        if (following >= 2 && Ascii.EqualsIgnoreCase(word, "limit"u8))
        {
            if (!context.TryInteger(args[at + 1], out long start) || !context.TryInteger(args[at + 2], out long count))
                return 0;
            LimitStart = start;
            LimitCount = count;
            return 3;
        }

        if (mayStore && following >= 1 && Ascii.EqualsIgnoreCase(word, "store"u8))
        {
            StoreKeyIndex = at + 1;
            return 2;
        }

        if (following >= 1 && Ascii.EqualsIgnoreCase(word, "by"u8))
        {
            By = new SortPattern(args[at + 1]);
            return By.IsConstant || MayReadAnyKey(context, args)
                ? 2 : Fail(context, "ERR BY option of SORT denied due to insufficient ACL permissions."u8);
        }

        if (following >= 1 && Ascii.EqualsIgnoreCase(word, "get"u8))
        {
            Get.Add(new SortPattern(args[at + 1]));
            return MayReadAnyKey(context, args)
                ? 2 : Fail(context, "ERR GET option of SORT denied due to insufficient ACL permissions."u8);
        }

        return Fail(context, Errors.Syntax);
    }

    /// <summary>
    /// ACL key patterns cannot be checked against the keys that BY and GET compute, so the user needs read access to
    /// all keys. A null caller is an unrestricted user.
    /// </summary>
    private static bool MayReadAnyKey(CommandContext context, CommandArgs args) =>
        context.Request.Caller is not { } caller
            || (context.Table.Find(args[0]) is { } command && caller.CanReadAnyKey(command, args));

    private static int Fail(CommandContext context, ReadOnlySpan<byte> error)
    {
        context.Reply.Error(error);
        return 0;
    }
}
