namespace Redis.Server.Engine.Scripting.Language;

/// <summary>The kinds of Lua expression that the translator from Lua 5.1 to 5.4 distinguishes.</summary>
internal enum OperandKind
{
    Other,
    Number,
    String,
    Name,
    Field,
    Call,
    Concat,
}

/// <summary>A parsed expression.</summary>
/// <param name="Kind">The kind of expression.</param>
/// <param name="Start">The position of its text in the translator's output.</param>
/// <param name="Name">Its description in Lua 5.1 error messages, such as "local 'x'", or empty.</param>
/// <param name="IsSourceFunction">Whether it is a function that the script defines, or a call to one.</param>
internal readonly record struct LuaOperand(OperandKind Kind, int Start, string Name = "", bool IsSourceFunction = false)
{
    /// <summary>The value of a number literal, which is never negative; otherwise null.</summary>
    public double? Literal { get; init; }

    public bool IsAssignable => Kind is OperandKind.Name or OperandKind.Field;
}
