using System.Text;
using System.Text.Json;

namespace Redis.Server.Engine.Commands;

/// <summary>
/// The content of COMMAND DOCS, and the tips and notes of COMMAND INFO, loaded lazily from an embedded resource.
/// Arity, flags and keys come from <see cref="Command"/> instead.
/// </summary>
internal sealed class CommandDocs
{
    private static readonly Lazy<CommandDocs> Loaded = new(() => new CommandDocs());

    private readonly JsonElement _docs;
    private readonly JsonElement _tips;
    private readonly JsonElement _notes;

    private CommandDocs()
    {
        using Stream stream = typeof(CommandDocs).Assembly.GetManifestResourceStream("command-docs.json")!;
        using JsonDocument document = JsonDocument.Parse(stream);
        JsonElement root = document.RootElement.Clone();
        _docs = root.GetProperty("docs");
        _tips = root.GetProperty("tips");
        _notes = root.GetProperty("notes");
    }

    public static CommandDocs Instance => Loaded.Value;

    /// <summary>The tips for clients and proxies.</summary>
    public IEnumerable<string> Tips(Command command) =>
        _tips.TryGetProperty(command.FullName, out JsonElement tips)
            ? tips.EnumerateArray().Select(tip => tip.GetString()!) : [];

    /// <summary>The note on key specification number <paramref name="index"/>, or null.</summary>
    public string? Note(Command command, int index) =>
        _notes.TryGetProperty(command.FullName, out JsonElement notes) ? notes[index].GetString() : null;

    /// <summary>Writes a command's documentation as a map. Only implemented subcommands are included.</summary>
    public void Write(CommandTable table, Command command, RespWriter reply)
    {
        if (!TryFind(command, out JsonElement docs))
        {
            // A command without documentation, such as one that only this server has, is presented as a module command.
            reply.MapHeader(1);
            reply.BulkString("group"u8);
            reply.BulkString("module"u8);
            return;
        }

        reply.MapHeader(docs.EnumerateObject().Count());
        foreach (JsonProperty property in docs.EnumerateObject())
        {
            reply.BulkString(property.Name);
            if (property.NameEquals("subcommands"))
                WriteSubcommands(table, command, reply);
            else
                WriteValue(property.Name, property.Value, reply);
        }
    }

    /// <summary>Two lines for each subcommand other than HELP: its syntax, and its summary.</summary>
    public IEnumerable<string> HelpLines(string container)
    {
        JsonElement subcommands = _docs.GetProperty(container.ToLowerInvariant()).GetProperty("subcommands");
        foreach (JsonProperty subcommand in subcommands.EnumerateObject())
        {
            string name = subcommand.Name[(container.Length + 1)..].ToUpperInvariant();
            if (name == "HELP")
                continue;
            yield return string.Join(' ', Items(subcommand.Value, "arguments").Select(Syntax).Prepend(name));
            yield return $"    {subcommand.Value.GetProperty("summary")}";
        }
    }

    private static string Syntax(JsonElement argument)
    {
        IEnumerable<string> parts = Items(argument, "arguments").Select(Syntax);
        string text = argument.GetProperty("type").GetString() switch
        {
            "pure-token" => "",
            "oneof" => $"({string.Join('|', parts)})",
            "block" => string.Join(' ', parts),
            _ => $"<{argument.GetProperty("name")}>",
        };
        if (argument.TryGetProperty("token", out JsonElement token))
            text = $"{token} {text}".TrimEnd();
        if (Items(argument, "flags").Any(flag => flag.ValueEquals("multiple")))
            text += " ...";
        return Items(argument, "flags").Any(flag => flag.ValueEquals("optional")) ? $"[{text}]" : text;
    }

    private static JsonElement[] Items(JsonElement owner, string name) =>
        owner.TryGetProperty(name, out JsonElement items) ? [.. items.EnumerateArray()] : [];

    private void WriteSubcommands(CommandTable table, Command command, RespWriter reply)
    {
        IReadOnlyList<Command> subcommands = table.SubcommandsOf(command);
        reply.MapHeader(subcommands.Count);
        foreach (Command subcommand in subcommands)
        {
            reply.BulkString(subcommand.FullName);
            Write(table, subcommand, reply);
        }
    }

    private bool TryFind(Command command, out JsonElement docs)
    {
        if (command.Container == null)
            return _docs.TryGetProperty(command.Name, out docs);
        docs = default;
        return _docs.TryGetProperty(command.Container.Name, out JsonElement container)
            && container.TryGetProperty("subcommands", out JsonElement subcommands)
            && subcommands.TryGetProperty(command.FullName, out docs);
    }

    private static void WriteValue(string name, JsonElement value, RespWriter reply)
    {
        switch (value.ValueKind)
        {
            case JsonValueKind.Number:
                reply.Integer(value.GetInt64());
                break;
            case JsonValueKind.Object:
                reply.MapHeader(value.EnumerateObject().Count());
                foreach (JsonProperty property in value.EnumerateObject())
                {
                    reply.BulkString(property.Name);
                    WriteValue(property.Name, property.Value, reply);
                }

                break;
            case JsonValueKind.Array:
                WriteArray(name, value, reply);
                break;
            default:
                reply.BulkString(value.GetString()!);
                break;
        }
    }

    private static void WriteArray(string name, JsonElement value, RespWriter reply)
    {
        bool isFlags = name is "flags" or "doc_flags";
        if (isFlags || name == "history")
            reply.SetHeader(value.GetArrayLength());
        else
            reply.ArrayHeader(value.GetArrayLength());
        foreach (JsonElement element in value.EnumerateArray())
        {
            if (isFlags)
                reply.SimpleString(Encoding.ASCII.GetBytes(element.GetString()!));
            else
                WriteValue("", element, reply);
        }
    }
}
