using System.Text;
using Redis.Server.Engine.Formats;

namespace Redis.Server.Engine.Scripting;

/// <summary>
/// The snapshot field with the functions that each library has registered. Running a library's code again could
/// register others, or fail, because it may have been loaded under the rules of an earlier group version.
/// </summary>
internal static class SavedFunctions
{
    private const string Field = "raft-functions";
    private const byte Format = 1;

    public static void Write(RdbExtras extras, IReadOnlyCollection<FunctionLibrary> libraries)
    {
        ByteBuilder bytes = new ByteBuilder().Put(Format);
        foreach (FunctionLibrary library in libraries)
        {
            bytes.PutWord(Encoding.Latin1.GetBytes(library.Name)).Put(library.Functions.Count);
            foreach (RegisteredFunction function in library.Functions)
            {
                bytes.PutWord(Encoding.Latin1.GetBytes(function.Name)).Put((int)function.Flags)
                    .PutFlag(function.Description is not null)
                    .PutWord(Encoding.Latin1.GetBytes(function.Description ?? ""));
            }
        }

        extras.Add(Field, bytes.ToArray());
    }

    /// <summary>Returns the functions by the name of their library; none if the file lacks the field.</summary>
    /// <exception cref="FormatException">The field is malformed.</exception>
    public static Dictionary<string, List<RegisteredFunction>> Read(RdbExtras extras)
    {
        Dictionary<string, List<RegisteredFunction>> libraries = [];
        if (extras.Find(Field) is not { } bytes)
            return libraries;

        ByteReader reader = new(bytes.AsSpan(), 0);
        if (reader.Byte() != Format)
            throw new FormatException($"{Field} has an unknown format");
        while (!reader.IsAtEnd)
        {
            List<RegisteredFunction> functions = [];
            libraries[Encoding.Latin1.GetString(reader.Word())] = functions;
            for (int left = reader.Int(); left > 0; left--)
                functions.Add(ReadFunction(ref reader));
        }

        return libraries;
    }

    private static RegisteredFunction ReadFunction(ref ByteReader reader)
    {
        string name = Encoding.Latin1.GetString(reader.Word());
        ScriptFlags flags = (ScriptFlags)reader.Int();
        bool hasDescription = reader.Byte() != 0;
        string description = Encoding.Latin1.GetString(reader.Word());
        return new RegisteredFunction(name, flags, hasDescription ? description : null);
    }
}
